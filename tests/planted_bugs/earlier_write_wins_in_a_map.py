"""A write to a register inside a map gets no time, so it may lose to an earlier one."""

SHOWS = "campaign later-writes.toml"
FINDS = "later_writes/earlier-write-wins"


def plant():
    from knhk_mesh.ledger import prepare

    time_of = prepare._time_of

    def without_maps(state, asked, wall_ns):
        return () if asked.type == "ormap" else time_of(state, asked, wall_ns)

    prepare._time_of = without_maps
