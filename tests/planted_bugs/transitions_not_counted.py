"""The partition status does not count the changes of its state."""

SHOWS = (
    "property tests/knhk_mesh/process/test_mesh_status.py"
    "::test_the_partition_status_counts_and_dates_the_changes_of_state"
)


def plant():
    from msgspec.structs import replace

    from knhk_mesh.partition import PartitionDetector

    status = PartitionDetector.status
    PartitionDetector.status = lambda self, now: replace(status(self, now), transitions=0)
