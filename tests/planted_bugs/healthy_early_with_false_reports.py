"""A node is healthy before it has reconciled, and claims at its start to hold more commits than it has reported."""

SHOWS = "campaign swarm-large.toml"
FINDS = "partition/healthy-before-reconciled"
SEED = 4


def plant():
    from knhk_mesh import node
    from knhk_mesh.partition import PartitionDetector

    detect, event = PartitionDetector.detect_partition, node.Event

    def at_once(self, now):
        events = detect(self, now)
        return [*events, *self.handle_recovery(now)] if self.state == "recovering" else events

    def boasting(name, data):
        return event(name, {**data, "held": 100_000} if name == "started" else data)

    PartitionDetector.detect_partition, node.Event = at_once, boasting
