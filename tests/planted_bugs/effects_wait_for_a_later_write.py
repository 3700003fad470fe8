"""Frames and replies stay in the node until the write after their own is durable."""

SHOWS = "campaign opening-partition.toml"
FINDS = "audit/wrong-release"


def plant():
    from knhk_mesh.output_commit import OutputCommit

    persisted = OutputCommit.persisted
    OutputCommit.persisted = lambda self, token: persisted(self, token - 1)
