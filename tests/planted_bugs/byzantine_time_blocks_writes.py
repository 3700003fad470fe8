"""A write ignores the greatest possible time of its register.  So a Byzantine node can block the register for ever."""

SHOWS = "campaign skewed-members.toml"
FINDS = "register/overwritten"


def plant():
    from knhk_mesh.crdt.write_time import MICROSECONDS_MAX
    from knhk_mesh.ledger import prepare

    time_after = prepare.time_after

    def anew(seen, wall_ns):
        return time_after(() if seen[-1:] == (MICROSECONDS_MAX,) and len(seen) > 1 else seen, wall_ns)

    prepare.time_after = anew
