"""Registers on majorities (Attiya, Bar-Noy and Dolev, JACM 1995).

An operation asks a majority for the newest value, and then stores a value at a majority.  A write stores its own value.
A read stores the value that it found, so that no later read finds an older one.
"""

import json
from dataclasses import dataclass, field

from knhk import node

EMPTY = [[0, 0], None]  # a version, and a value
ROUNDS_MAX = 10


@dataclass
class Phase:
    request: node.Request
    entry: list | None  # what to store; None while the operation asks
    replies: dict = field(default_factory=dict)
    rounds: int = 0


class Node:
    WRITE_BACK = True

    def __init__(self, config, records):
        self.config = config
        self.members = [config.name, *config.peers]
        self.entries, self.phases = {}, {}
        for record in records:
            self.keep(*json.loads(record))

    def keep(self, key, entry):
        self.entries[key] = newest([self.entries.get(key, EMPTY), entry])

    def start(self, now):
        yield node.SetTimer("resend", self.config.interval_ns)

    def timer(self, now, name):
        for number in list(self.phases):
            yield from self.broadcast(number)
        yield from self.start(now)

    def submit(self, now, request):
        if request.action == "cas":
            yield node.Refuse(request, "compare-and-set needs consensus")
        else:
            yield from self.begin(Phase(request, None))

    def begin(self, phase):
        number = self.config.random.getrandbits(60)  # a late reply must not fit a phase after a restart
        self.phases[number] = phase
        yield from self.broadcast(number)

    def broadcast(self, number):
        phase = self.phases[number]
        phase.rounds += 1
        if phase.rounds == ROUNDS_MAX:  # the client has given up
            del self.phases[number]
        for member in self.members:
            if member not in phase.replies:
                yield from self.send(
                    member, "store" if phase.entry else "ask", number, phase.request.object, phase.entry
                )

    def send(self, member, *message):
        frame = json.dumps(message).encode()
        return self.receive(None, member, frame) if member == self.config.name else [node.Send(member, frame)]

    def receive(self, now, peer, frame):
        kind, number, key, entry = json.loads(frame)
        if kind == "store" and entry[0] > self.entries.get(key, EMPTY)[0]:
            yield node.Persist(json.dumps([key, entry]).encode(), token=(peer, number, key, entry))
        elif kind != "reply":
            yield from self.send(peer, "reply", number, key, self.entries.get(key, EMPTY))
        elif number in self.phases:
            self.phases[number].replies[peer] = entry
            if 2 * len(self.phases[number].replies) > len(self.members):
                yield from self.advance(self.phases.pop(number), number)

    def persisted(self, now, token):
        peer, number, key, entry = token
        self.keep(key, entry)
        yield from self.send(peer, "reply", number, key, entry)

    def advance(self, phase, number):
        request, (version, value) = phase.request, newest(phase.replies.values())
        if phase.entry:
            yield node.Answer(request, phase.entry[1])
        elif request.action == "write":
            yield from self.begin(Phase(request, [[version[0] + 1, number], request.value]))
        elif self.WRITE_BACK:
            yield from self.begin(Phase(request, [version, value]))
        else:
            yield node.Answer(request, value)


class NoWriteBack(Node):
    """The planted bug: a read answers after its first phase."""

    WRITE_BACK = False


def newest(entries):
    return max(entries, key=lambda entry: entry[0])
