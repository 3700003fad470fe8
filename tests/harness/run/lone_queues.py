"""Queues without replication, for the drain.  Each node keeps the messages that it was given."""

from knhk import node


class Node:
    def __init__(self, config, records):
        self.config, self.queues = config, {}
        self.is_first = config.name < min(config.peers)

    def start(self, now): ...
    def receive(self, now, peer, frame): ...
    def timer(self, now, name): ...
    def persisted(self, now, token): ...

    def submit(self, now, request):
        queue = self.queues.setdefault(request.object, [])
        if request.action == "enqueue":
            yield node.Answer(request, queue.append(request.value))
        else:
            yield from self.dequeue(request, queue)

    def dequeue(self, request, queue):
        yield node.Answer(request, queue.pop(0) if queue else None)


class FollowersRefuse(Node):
    def submit(self, now, request):
        return super().submit(now, request) if self.is_first else [node.Refuse(request, "not the leader")]


class OneHolds(Node):
    """One node keeps its messages from the drain."""

    def dequeue(self, request, queue):
        held = self.is_first and len(queue) > 1 and request.client == "observer"
        return [node.Refuse(request, "busy")] if held else super().dequeue(request, queue)


class NeverRemoves(Node):
    def dequeue(self, request, queue):
        yield node.Answer(request, queue[0] if queue else None)


class Invents(Node):
    def dequeue(self, request, queue):
        yield node.Answer(request, queue.pop(0) if queue else -request.number)
