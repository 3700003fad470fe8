"""A write to a register has only its node's wall clock as time.  So a clock that is ahead blocks all later writes."""

SHOWS = "campaign registers.toml"
FINDS = "register/overwritten"


def plant():
    from knhk_mesh.ledger import prepare

    prepare.time_after = lambda seen, wall_ns: (wall_ns // 1000,)
