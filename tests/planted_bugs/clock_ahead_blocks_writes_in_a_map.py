"""A map does not tell the time of the register under a key.  So a clock that is ahead blocks later writes there."""

SHOWS = "campaign later-writes.toml"
FINDS = "later_writes/blocked-write"


def plant():
    from knhk_mesh.crdt.ormap import ORMap

    time_to_exceed = ORMap.time_to_exceed
    ORMap.time_to_exceed = lambda self, action, value: None if time_to_exceed(self, action, value) is None else ()
