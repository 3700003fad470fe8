"""A voter that starts with another list of voters in the same epoch."""

SHOWS = "campaign embedded-other-voters.toml"
FINDS = "harness.embedded_mesh.stable:WORKLOAD/stale-quorum-read"


def plant():
    from knhk_mesh.quorum.roster_history import RosterHistory

    RosterHistory._check_after = lambda self, last: None
