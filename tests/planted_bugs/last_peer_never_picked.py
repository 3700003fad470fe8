"""A random selection that is one short in its range: the last peer of the list is never picked."""

SHOWS = "campaign swarm-long.toml"


def plant():
    from knhk_mesh.peer_registry.selection import ShuffledPeers

    def sample(self, k):
        items, places, random = self._items, self._places, self._random.random
        available = len(items)
        k = min(k, available)
        for place in range(k):
            drawn = place + int(random() * (available - place - 1))
            if drawn != place:
                here, there = items[place], items[drawn]
                items[place], items[drawn] = there, here
                places[there.agent_id], places[here.agent_id] = place, drawn
        return items[:k]

    ShuffledPeers.sample = sample
