"""A register that keeps the write that arrives first if two authors wrote with equal clocks."""

SHOWS = "campaign swarm-gossip.toml"
SEED = 1


def plant():
    from knhk_mesh.crdt.lwwregister import LWWRegister

    take = LWWRegister._take

    def take_unless_tied(self, write):
        if self._last is not None:
            kept, new = self._last[0], write[0]
            if new.clock == kept.clock and new.author != kept.author:
                return
        take(self, write)

    LWWRegister._take = take_unless_tied
