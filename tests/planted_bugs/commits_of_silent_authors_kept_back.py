"""A node passes on a commit only while it hears from the author."""

SHOWS = "campaign leaves.toml"
SILENT_NS = 1_000_000_000


def plant():
    import knhk_mesh.gossip.coordinator as gossip
    from knhk_mesh.node import Node

    receive, pack_deltas = Node.receive, gossip.pack_deltas
    heard, silent = {}, set()

    def noting(self, now, peer, frame):
        times = heard.setdefault(self, {})
        times[peer] = now.monotonic
        silent.clear()
        silent.update(agent for agent, at in times.items() if now.monotonic - at > SILENT_NS)
        return receive(self, now, peer, frame)

    def without_silent(commits, **limits):
        return pack_deltas((commit for commit in commits if commit.author not in silent), **limits)

    Node.receive = noting
    gossip.pack_deltas = without_silent
