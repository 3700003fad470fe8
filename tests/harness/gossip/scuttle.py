"""Sets that spread as in Scuttlebutt: each life of a node numbers its adds, and a peer asks for those behind its own.

`Node` is correct, and each subclass has one bug.
"""

import json

from knhk.node import Answer, Persist, Send, SetTimer

MARGIN_NS = 30 * 10**9
"""More than the length of a run, and than the short skews of a swarm."""


class Node:
    def __init__(self, config, records):
        self.config = config
        self.logs = {}  # (author, generation) -> number -> (object, element)
        self.versions = {}
        self.starts = 0
        self.generation = self.waiting = None
        self.written = 0
        for record in map(json.loads, records):
            if record == "start":
                self.starts += 1
            else:
                self.apply(*record)

    def new_generation(self, now):
        """The random part tells two lives apart if a disk was lost or restored between them."""
        return (self.starts << 32) + self.config.random.getrandbits(32)

    def start(self, now):
        self.waiting = []
        yield Persist(b'"start"', token=(None, self.new_generation(now)))
        yield SetTimer("gossip", self.config.interval_ns)

    def apply(self, author, generation, number, add):
        life = author, generation
        log = self.logs.setdefault(life, {})
        log[number] = tuple(add)
        while self.versions.get(life, 0) + 1 in log:
            self.versions[life] = self.versions.get(life, 0) + 1

    def timer(self, now, name):
        digest = json.dumps({"has": [[*life, version] for life, version in self.versions.items()]}).encode()
        for peer in self.config.peers:
            yield Send(peer, digest)
        yield SetTimer("gossip", self.config.interval_ns)

    def receive(self, now, peer, frame):
        message = json.loads(frame)
        if "has" in message:
            has = {(author, generation): version for author, generation, version in message["has"]}
            if entries := self.delta(has):
                versions = [[*life, version] for life, version in self.versions.items()]
                yield Send(peer, json.dumps({"entries": entries, "versions": versions}).encode())
        else:
            yield from self.take(message)

    def delta(self, has):
        entries, room = [], self.config.frame_bytes_max - 10_000
        for life, version in self.versions.items():
            for number in range(has.get(life, 0) + 1, version + 1):
                entry = [*life, number, self.logs[life].get(number)]
                room -= len(json.dumps(entry)) + 2
                if room < 0:
                    return entries
                if entry[-1]:
                    entries.append(entry)
        return entries

    def take(self, message):
        for entry in message["entries"]:
            yield Persist(json.dumps(entry).encode(), token=(entry, None))

    def submit(self, now, request):
        adds = {add for log in self.logs.values() for add in log.values()}
        if request.action == "read":
            yield Answer(request, {element for name, element in adds if name == request.object})
        elif request.action == "digest":
            yield Answer(request, hash(frozenset(adds)))
        elif self.generation is None:
            self.waiting.append(request)
        else:
            self.written += 1
            entry = [self.config.name, self.generation, self.written, (request.object, request.value)]
            yield Persist(json.dumps(entry).encode(), token=(entry, request))

    def persisted(self, now, token):
        entry, request = token
        if entry is None:
            self.generation = request
            for waiting in self.waiting:
                yield from self.submit(now, waiting)
            return
        self.apply(*entry)
        if request is not None:
            yield Answer(request)


class SkipsTheRest(Node):
    """It takes the sender's version for its own, also if the message had no room for all entries."""

    def take(self, message):
        latest = {(author, generation): version for author, generation, version in message["versions"]}
        last_sent = {(author, generation): number for author, generation, number, _ in message["entries"]}
        for life, number in last_sent.items():
            if number < latest[life]:
                self.versions[life] = max(latest[life], self.versions.get(life, 0))
        yield from super().take(message)


class GenerationFromTheClock(Node):
    """It takes a generation from the wall clock, and ignores one that is far older than all that it knows."""

    def new_generation(self, now):
        return now.wall

    def take(self, message):
        entries = [entry for entry in message["entries"] if not self.is_outdated(*entry[:2])]
        yield from super().take({"entries": entries})

    def is_outdated(self, author, generation):
        known = [number for name, number in self.logs if name == author]
        return bool(known) and generation < min(known) - MARGIN_NS
