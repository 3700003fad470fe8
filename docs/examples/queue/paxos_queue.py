"""Queues in one replicated register (CASPaxos; Rystsov, 2018).

A proposer gets promises from a majority, applies requests to the newest state among them, and stores the result at a
majority.  Each promise carries its node's batch of requests, so one proposer works for all.  The state has the number
and the results of each node's last batch, so no batch is applied twice.
"""

import json
from dataclasses import dataclass, field

from knhk import node

MESSAGES_MAX, BATCH_MAX = 200, 20  # the whole state must fit into a frame
MS = 1_000_000
PATIENCE_NS = 600 * MS
FULL = "the queue is full"


@dataclass
class Round:
    ballot: list
    state: dict | None = None  # what to store; None while the proposer asks for promises
    replies: dict = field(default_factory=dict)


class Node:
    def __init__(self, config, records):
        self.config, self.members = config, [config.name, *config.peers]
        self.disk = {"boots": 0, "promised": [0], "accepted": [0], "state": {"queues": {}, "done": {}}}
        for record in records:
            self.disk.update(json.loads(record))
        self.highest = self.disk["promised"][0]
        self.waiting, self.batch = [], []  # of (time, request)
        self.batches = {}  # the own batch as other nodes get it, under this node's name
        self.number = self.round = None
        self.rival = False  # whether another proposer is at work

    def start(self, now):
        yield from self.store(None, boots=self.disk["boots"] + 1)  # ballots and batches stay unique after a restart
        yield from self.timer(now, "retry")

    def store(self, reply, **fields):
        self.disk.update(fields)
        yield node.Persist(json.dumps(fields).encode(), token=reply)

    def persisted(self, now, token):
        if token:
            yield from self.send(*token)
        elif not self.number:
            self.number = [self.disk["boots"], 0]

    def submit(self, now, request):
        self.waiting.append((now.monotonic, request))
        yield from self.propose()

    def timer(self, now, name):
        yield from self.expire(now, self.waiting)  # no other node has seen these requests
        yield from self.broadcast() if self.round else self.propose()
        self.rival = False
        yield node.SetTimer(name, self.config.random.randrange(100 * MS, 300 * MS))

    def expire(self, now, requests):
        while requests and now.monotonic - requests[0][0] > PATIENCE_NS:
            yield node.Refuse(requests.pop(0)[1], "no majority in time")

    def propose(self):
        if self.number and self.waiting and not self.batch:
            self.batch, self.waiting = self.waiting[:BATCH_MAX], self.waiting[BATCH_MAX:]
            self.publish()
        if self.batch and not self.round and not self.rival:
            self.highest += 1
            self.round = Round([self.highest, self.disk["boots"], self.config.name])
            yield from self.broadcast()

    def publish(self):
        self.number = [self.number[0], self.number[1] + 1]
        steps = [[request.action, request.object, request.value] for _, request in self.batch]
        self.batches[self.config.name] = [self.number, steps]

    def broadcast(self):
        round = self.round
        for member in self.members:
            if member not in round.replies:
                yield from self.send(member, "accept" if round.state else "prepare", round.ballot, round.state)

    def send(self, member, *message):
        frame = json.dumps(message).encode()
        return self.receive(None, member, frame) if member == self.config.name else [node.Send(member, frame)]

    def receive(self, now, peer, frame):
        kind, ballot, body = json.loads(frame)
        self.highest = max(self.highest, ballot[0])
        if self.round and ballot > self.round.ballot:
            self.outbid()
        if kind in ("prepare", "accept"):
            yield from self.vote(peer, ballot, body)
        elif kind == "chosen":
            yield from self.learn(*body)
        elif self.round and ballot == self.round.ballot and kind == ("accepted" if self.round.state else "promise"):
            self.round.replies[peer] = body
            if 2 * len(self.round.replies) > len(self.members):
                yield from self.advance(self.round)

    def outbid(self):
        self.round, self.rival = None, True

    def vote(self, peer, ballot, state):
        if ballot < self.disk["promised"]:
            yield from self.send(peer, "outbid", self.disk["promised"], None)
            return
        self.rival = peer != self.config.name
        if state:
            yield from self.store((peer, "accepted", ballot, None), promised=ballot, accepted=ballot, state=state)
        else:
            promise = [self.disk["accepted"], self.disk["state"], self.batches]
            yield from self.store((peer, "promise", ballot, promise), promised=ballot)

    def advance(self, round):
        if round.state:
            self.round = None
            for member in reversed(self.members):
                yield from self.send(member, "chosen", round.ballot, round.state["done"].get(member, [None, []]))
            return
        _, state, _ = max(round.replies.values(), key=lambda promise: promise[0])
        for batches in [self.batches, *(promise[2] for promise in round.replies.values())]:
            for member, (number, steps) in batches.items():
                if number > state["done"].get(member, [[]])[0]:
                    state["done"][member] = [number, [apply(state["queues"], *step) for step in steps]]
        self.round = Round(round.ballot, state)
        yield from self.broadcast()

    def learn(self, number, results):
        self.rival = False
        if self.batch and number == self.number:
            batch, self.batch = self.batch, []
            for (_, request), result in zip(batch, results, strict=True):
                yield node.Refuse(request, FULL) if result == FULL else node.Answer(request, result)
        yield from self.propose()


def apply(queues, action, name, message):
    queue = queues.setdefault(name, [])
    if action == "dequeue":
        return queue.pop(0) if queue else None
    return queue.append(message) if len(queue) < MESSAGES_MAX else FULL


class NoSync(Node):
    """The planted bug `lost`: a node votes before its disk has the state."""

    def store(self, reply, **fields):
        early = reply and reply[1] == "accepted"
        yield from super().store(None if early else reply, **fields)
        if early:
            yield from self.send(*reply)


class Resends(Node):
    """The planted bug `duplicated`: an outbid proposer sends its enqueues as a new batch, but the old one may win."""

    def outbid(self):
        if self.round.state and self.batch and all(request.action == "enqueue" for _, request in self.batch):
            self.publish()
        super().outbid()


class GivesUp(Node):
    """The planted bug `unexpected`: a node refuses a slow batch of enqueues, which other nodes may still apply."""

    def timer(self, now, name):
        late = all(request.action == "enqueue" and now.monotonic - at > PATIENCE_NS for at, request in self.batch)
        yield from self.expire(now, self.batch if late else [])
        yield from super().timer(now, name)
