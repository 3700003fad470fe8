"""A mesh of grow-only sets and counters that survives the faults of a long life, and variants with one bug each."""

import json
from collections import defaultdict

from harness.node import Answer, Persist, Refuse, Send, SetTimer


class Correct:
    """A write is [author, index, object, value].  One write at a time goes to the disk, so a log has no gaps."""

    def __init__(self, config, records):
        self.config, self.logs, self.queue = config, defaultdict(list), []
        self.author = f"{config.name[:4]}{config.random.getrandbits(32):x}"
        for record in records:
            self.apply(self.load(record))

    def load(self, record):
        return json.loads(record)

    def store(self, writes):
        return json.dumps(writes).encode()

    def apply(self, writes):
        for write in writes:
            if write[1] == len(self.logs[write[0]]):
                self.logs[write[0]].append(write)

    def lengths(self):
        return {author: len(log) for author, log in self.logs.items() if log}

    def missing(self, lengths):
        return [write for author, log in self.logs.items() for write in log[lengths.get(author, 0) :]]

    def room(self):
        return self.config.frame_bytes_max

    def trusts(self, network):
        return network == self.config.network

    def send(self, peer, body):
        frame = json.dumps([self.config.network, body]).encode()
        return Send(peer, frame) if len(frame) <= self.room() else self.send(peer, body[: len(body) * 3 // 4])

    def start(self, now):
        yield SetTimer("gossip", self.config.interval_ns // 2)

    def timer(self, now, name):
        return [*(self.send(peer, self.lengths()) for peer in self.config.peers), *self.start(now)]

    def leave(self, now):
        return [self.send(peer, self.logs[self.author]) for peer in self.config.peers]

    def receive(self, now, peer, frame):
        network, body = json.loads(frame)
        if not self.trusts(network):
            return
        if isinstance(body, list):
            yield Persist(self.store(body), (body, None))
        elif writes := self.missing(body):
            yield self.send(peer, writes)

    def submit(self, now, request):
        if request.action == "digest":
            yield Answer(request, self.lengths())
        elif request.action == "read":
            values = [write[3] for log in self.logs.values() for write in log if write[2] == request.object]
            yield Answer(request, set(values) if request.type == "gset" else sum(values))
        else:
            self.queue.append(request)
            yield from self.write_next() if len(self.queue) == 1 else ()

    def write_next(self):
        for request in self.queue[:1]:
            writes = [[self.author, len(self.logs[self.author]), request.object, request.value]]
            yield Persist(self.store(writes), (writes, request))

    def persisted(self, now, token):
        self.apply(token[0])
        return token[1] and [Answer(self.queue.pop(0)), *self.write_next()]

    def persist_failed(self, now, token):
        return token[1] and [Refuse(self.queue.pop(0), "no disk"), *self.write_next()]


class RestartsOnDiskErrors(Correct):
    persist_failed = None


class ShortHistory(Correct):
    def missing(self, lengths):
        return [write for write in super().missing(lengths) if len(self.logs[write[0]]) - write[1] < 100]


class RelaysNothing(Correct):
    def missing(self, lengths):
        return [write for write in super().missing(lengths) if write[0][:4] == self.author[:4]]


class ForgetsLeavers(Correct):
    def leave(self, now):
        return [Send(peer, self.author.encode()) for peer in self.config.peers]

    def receive(self, now, peer, frame):
        if frame.startswith(b"["):
            return super().receive(now, peer, frame)
        self.logs[frame.decode()].clear()
        self.trusts = lambda network: False
        return None


class KeepsItsAuthor(Correct):
    def __init__(self, config, records):
        super().__init__(config, records)
        self.author = config.name[:8]


class IgnoresItsDisk(Correct):
    def load(self, record):
        return []


class NoWayBack(Correct):
    def store(self, writes):
        return b"v2" + super().store(writes)

    def load(self, record):
        return super().load(record.removeprefix(b"v2"))


class IgnoresDiskErrors(Correct):
    persist_failed = Correct.persisted


class StuckAfterDiskErrors(Correct):
    def persist_failed(self, now, token):
        self.queue.append(None)


class TrustsAddresses(Correct):
    def trusts(self, network):
        return True


class FixedFrames(Correct):
    def room(self):
        return 50_000
