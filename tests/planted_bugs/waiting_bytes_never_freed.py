"""A commit that no longer waits for its past still counts against the limit of waiting bytes."""

SHOWS = "campaign flawed-frames.toml"
FINDS = "audit/wrong-index"


def plant():
    from knhk_mesh.ledger.pending import PendingCommits

    remove = PendingCommits._remove

    def remove_and_keep_bytes(self, commit_id):
        size = self.bytes
        remove(self, commit_id)
        self.bytes = size

    PendingCommits._remove = remove_and_keep_bytes
