"""A round trip below the greatest so far is not recorded."""

SHOWS = "campaign opening-partition.toml"
FINDS = "audit/wrong-reachability"


def plant():
    from knhk_mesh.topology.round_trips import RoundTrips

    add = RoundTrips.add
    RoundTrips.add = lambda self, round_trip_ns: add(self, max([round_trip_ns, *self._last]))
