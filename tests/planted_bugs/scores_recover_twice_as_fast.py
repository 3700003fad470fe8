"""A peer that has sent invalid data gets its score back in half of the documented time."""

SHOWS = "campaign flawed-frames.toml"
FINDS = "audit/wrong-standing"


def plant():
    from knhk_mesh.peer_registry import registry

    registry._RECOVERY_NS //= 2
