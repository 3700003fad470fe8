"""A node that gives up its journal after a failed write, and goes on acknowledging."""

SHOWS = "campaign disk-errors.toml"


def plant():
    from knhk_mesh.node import Node
    from knhk_mesh.output_commit import OutputCommit

    def from_memory(self, now, token):
        (output,) = (part for part in vars(self).values() if isinstance(part, OutputCommit))
        output.release = lambda records, effects: OutputCommit.release(output, (), effects)
        return self.persisted(now, token)

    Node.persist_failed = from_memory
