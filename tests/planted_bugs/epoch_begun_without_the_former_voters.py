"""Voters that serve in a new epoch before they have the data of f + 1 former voters."""

SHOWS = "campaign embedded-other-voters.toml"
FINDS = "harness.embedded_mesh.stable:WORKLOAD/stale-quorum-read"


def plant():
    from knhk_mesh.quorum.epoch_change import EpochChange

    EpochChange.settle = lambda self: setattr(self, "has_begun", True)
