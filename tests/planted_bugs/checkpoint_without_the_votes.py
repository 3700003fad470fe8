"""A checkpoint leaves out the node's votes, so the node could vote twice for an old slot."""

SHOWS = "campaign restarted-voters.toml"
SEED = 7
FINDS = "audit/forgotten-at-restart"


def plant():
    from knhk_mesh.archive.tables import Store

    begin = Store.begin_checkpoint

    def without_votes(self, *arguments):
        checkpoint = begin(self, *arguments)
        checkpoint.rows[:] = [row for row in checkpoint.rows if not row[0].startswith(b"v")]
        return checkpoint

    Store.begin_checkpoint = without_votes
