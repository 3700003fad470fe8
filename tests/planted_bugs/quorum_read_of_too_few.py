"""A quorum read, and a recovery, for which one member less than a quorum is enough."""

SHOWS = "campaign behind.toml"
SHOWS_LOCAL = "behind.toml"


def plant():
    from knhk_mesh.quorum.catch_up import CatchUp

    def one_less(self):
        return 1 + sum(not lacking for lacking in self._lacking.values()) >= self._quorum_size - 1

    CatchUp._is_complete = one_less
