"""Writes to a register have no time, so the clock of their commits orders them, as until 0.7.0.

That clock begins on 2026-01-01, and gains at most ten minutes with each commit.  So the half with more commits wins.
"""

SHOWS = "campaign later-writes.toml"
SHOWS_LOCAL = "later-writes.toml"
FINDS = "later_writes/earlier-write-wins"


def plant():
    from knhk_mesh.ledger import prepare

    prepare.time_after = lambda seen, wall_ns: ()
