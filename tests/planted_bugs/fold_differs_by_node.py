"""A fold that drops one operation in a thousand, another one on each node, while the roots agree."""

SHOWS = "campaign baseline.toml"
SEED = 2
SHOWS_LOCAL = "baseline.toml"


def plant():
    from knhk_mesh.ledger.state import VersionedState

    fold = VersionedState.fold

    def forgetful(self, commit):
        if (int.from_bytes(commit.id[:4]) + self.folded) % 1000:
            fold(self, commit)

    VersionedState.fold = forgetful
