"""Probes and echoes take their numbers from the frames that wait for the disk."""

SHOWS = "campaign opening-partition.toml"
FINDS = "audit/wrong-frame"


def plant():
    from knhk_mesh.gossip.outbox import Outbox

    next_number = Outbox.next
    Outbox.next = lambda self, peer, *, free=False: next_number(self, peer)
