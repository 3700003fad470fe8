"""Reads that wait for the disk count as its work, so writes are refused."""

SHOWS = (
    "property tests/knhk_mesh/stories/test_short_stories.py"
    "::test_reads_that_wait_for_the_disk_are_not_refused_and_refuse_no_write"
)


def plant():
    from knhk_mesh.output_commit import OutputCommit

    OutputCommit.__len__ = lambda self: len(self._held_back)
