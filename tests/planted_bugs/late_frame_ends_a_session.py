"""A replay window that refuses a replaced session for ever, although a late frame of an older one has replaced it."""

from knhk_mesh.security.validator import ReplayWindow

SHOWS = "campaign swarm-gossip.toml"
SEED = 18


def plant():
    admit = ReplayWindow.admit
    ReplayWindow.admit = lambda self, session, number: (
        session not in self._past_sessions and admit(self, session, number)
    )
