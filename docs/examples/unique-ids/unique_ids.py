"""A service that hands out unique ids: its workload, its checker, and a node with and without a bug."""

import knhk


def operations(shares, random, values):
    while True:
        yield "generate", None


def unique(evidence):
    first = {}
    for op in evidence.ops("generate", outcome="ok"):
        earlier = first.setdefault(op.result, op)
        if earlier is not op:
            yield knhk.Anomaly("duplicate-id", f"{op.result} was handed out twice", [earlier.number, op.number])


IDS = knhk.Workload(type="ids", operations=operations, checker=unique)


class Node:
    """An id is the node's name and a count.  The disk has one record for each id."""

    def __init__(self, config, records):
        self.name = config.name[:8]
        self.count = len(records)

    def submit(self, now, request):
        self.count += 1
        yield knhk.node.Persist(b"id", token=knhk.node.Answer(request, f"{self.name}-{self.count}"))

    def persisted(self, now, answer):
        yield answer

    def start(self, now): ...
    def receive(self, now, peer, frame): ...
    def timer(self, now, name): ...


class HastyNode(Node):
    """The planted bug: the answer leaves before the record is on the disk."""

    def submit(self, now, request):
        for persist in super().submit(now, request):
            yield from (persist, persist.token)

    def persisted(self, now, answer): ...
