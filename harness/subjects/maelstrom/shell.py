"""All that stands between one life of one program and the harness.  It does no I/O: each method returns effects.

The shell first sends `init`, and `topology` for a broadcast.  Operations wait until both are answered.  Each operation
then is a conversation between a client and the program (`workloads`).  The shell routes all other lines.

A program may pass a request on with the client as its `src`, and another node then answers the client.  So a client's
number tells its node: of 3 nodes, n0 has c1, c4, c7, and n1 has c2, c5, c8.  Each life has its own range of numbers,
so a late reply to an earlier life matches no request.

As in Maelstrom, a reply that no request waits for is ignored: a second one, or one with a wrong `in_reply_to`.  The
shell has no clock.  It answers however late, and the harness's client ignores the answer after its time-out.
"""

from __future__ import annotations

import re
from collections import Counter, deque
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import count
from math import ceil, sqrt
from random import Random
from typing import Any, NamedTuple

from checkers.cost.traffic import COUNTS as COUNTS
from checkers.cost.traffic import OF_CLIENTS, OF_SERVERS, TO_PEERS
from harness.subjects.maelstrom.conversations import Conversation, Memory, Operation, Request
from harness.subjects.maelstrom.decisions import QUESTIONS
from harness.subjects.maelstrom.hooks import HOOKS
from harness.subjects.maelstrom.messages import Body, Message, as_text, body_of, line_of, parse
from harness.subjects.maelstrom.messages import ProtocolBroken as ProtocolBroken
from harness.subjects.maelstrom.replies import ErrorReply, MalformedReply, checked
from harness.subjects.maelstrom.services import ADDRESSES
from harness.subjects.maelstrom.workloads import NAMES

OPEN_MAX = 10_000
"""So many requests may wait for the start, and so many for a reply.  The clients of older ones have long given up."""
CLIENTS_PER_LIFE = 2_000_000
"""More than a plan has operations.  Each time-out makes a new client."""
OBSERVER = "observer"
"""The harness's own client.  It is no part of the load, so its messages are not counted."""
_CLIENT = re.compile(r"c([1-9][0-9]{0,17})")


class ToProgram(NamedTuple):
    line: bytes


class ToPeer(NamedTuple):
    """The line crosses the network.  `node` may be the sender itself."""

    node: int
    line: bytes


class ToService(NamedTuple):
    """`Services.reply` answers the line, and `Shell.receive` takes the answer."""

    service: str
    line: bytes


class ToClient(NamedTuple):
    """The line is for a client of another node.  That node's `Shell.receive` takes it, and no fault affects it."""

    node: int
    line: bytes


class Reply(NamedTuple):
    """The end of an operation.  `outcome` is "ok", "fail" or "info".  With `malformed`, the reply had a wrong form."""

    request: int
    outcome: str
    value: Any = None
    error: str | None = None
    malformed: bool = False


Effect = ToProgram | ToPeer | ToService | ToClient | Reply


@dataclass
class _Client:
    address: str
    is_of_load: bool
    memory: Memory
    last_msg_id: int = 0


class _Open(NamedTuple):
    """A request that waits for its reply.  `number` is that of the operation."""

    number: int
    client: _Client
    conversation: Conversation
    request: Request


def address_of(node: int) -> str:
    return f"n{node}"


def grid(nodes: int) -> dict[str, list[str]]:
    """Return each node's neighbours in a square that is filled row by row: below, above, right and left."""
    side = ceil(sqrt(nodes))
    topology = {}
    for node in range(nodes):
        neighbours = [node + side, node - side]
        if node % side < side - 1:
            neighbours.append(node + 1)
        if node % side > 0:
            neighbours.append(node - 1)
        topology[address_of(node)] = [address_of(other) for other in neighbours if 0 <= other < nodes]
    return topology


class Shell:
    """`workload` is Maelstrom's name.  `life` counts the node's earlier starts.  The rest is the plan's."""

    def __init__(
        self,
        workload: str,
        node: int,
        nodes: int,
        life: int = 0,
        log_groups: Sequence[Sequence[str]] = (),
        *,
        has_twin: bool = False,
    ) -> None:
        self.ready = False
        self.awaits = "init"
        """The request of the start that has no reply yet; "" when the program is ready."""
        self._name = workload
        self._log_groups = log_groups
        self._has_twin = has_twin  # its program then learns of clients that the other instance has
        self._workload = NAMES[workload]
        self._node = node
        self._address = address_of(node)
        self._peers = {address_of(peer): peer for peer in range(nodes)}
        self._ids = count(node, nodes)
        self._next_client = 1 + node + nodes * life * CLIENTS_PER_LIFE
        self._starter = self._new_client(is_of_load=False)
        self._clients: dict[str, _Client] = {}
        self._queued: deque[tuple[int, Operation]] = deque(maxlen=OPEN_MAX)
        self._open: dict[tuple[str, int], _Open] = {}
        self._counts: Counter[str] = Counter()

    def start(self) -> list[Effect]:
        init = Request("init", {"node_id": self._address, "node_ids": list(self._peers)})
        return [self._ask(self._starter, init)]

    def submit(self, request: int, op: Operation) -> list[Effect]:
        """Begin an operation.  Its `Reply` has the number `request`."""
        action = self._workload.actions.get(op.action) or QUESTIONS.get(op.action)
        if op.client == OBSERVER and isinstance(op.value, dict):  # a script's `digest` is about the node's state
            action = HOOKS.get(op.action, action)
        if action is None:
            return [Reply(request, "fail", error=f"Maelstrom's {self._name} has no action {as_text(op.action)}")]
        if not self.ready:
            self._queued.append((request, op))
            return []
        if op.client not in self._clients:
            is_of_load = op.client != OBSERVER and op.action not in QUESTIONS
            self._clients[op.client] = self._new_client(is_of_load=is_of_load)
        client = self._clients[op.client]
        try:
            conversation = action(op, client.memory)
            first = next(conversation)
        except (TypeError, ValueError):  # a script may send any value
            return [Reply(request, "fail", error=f"{op.action} cannot take the value {as_text(op.value)}")]
        return [self._send(_Open(request, client, conversation, first))]

    def from_program(self, line: bytes) -> list[Effect]:
        """Take a line of the program's standard output.  Raises ProtocolBroken."""
        message = parse(line)
        if message.src != self._address and not self._exists(message.src):
            raise ProtocolBroken(f"sent a message with the src {as_text(message.src)}, but is {self._address}")
        if message.dest in self._peers:
            self._counts[OF_SERVERS] += 1
            if message.dest != self._address:
                self._counts[TO_PEERS] += 1
            return [ToPeer(self._peers[message.dest], self._numbered(message))]
        if message.dest in ADDRESSES:
            body_of(message)  # so that the service can read it
            self._counts[OF_SERVERS] += 2  # with the answer
            return [ToService(message.dest, self._numbered(message))]
        home = self._home_of(message.dest)
        if home is None:
            known = f"n0 to n{len(self._peers) - 1}, the clients, and {', '.join(ADDRESSES)}"
            raise ProtocolBroken(f"sent a message to the unknown address {as_text(message.dest)}; there are {known}")
        body = body_of(message)
        if home != self._node:
            return [ToClient(home, self._numbered(message))]
        return self._take_reply(message.dest, body)

    def receive(self, line: bytes) -> list[Effect]:
        """Take a line from a peer or a service.  It is for the program, or for one of its clients."""
        message = parse(line)
        if message.dest == self._address:
            return [ToProgram(line)]
        if message.dest == self._starter.address:  # only the program itself can say that it has started
            return []
        return self._take_reply(message.dest, body_of(message))

    def take_counts(self) -> dict[str, int]:
        """Return the data of the event COUNTS: the messages since the last call."""
        counts, self._counts = self._counts, Counter()
        return {name: counts[name] for name in (OF_SERVERS, OF_CLIENTS, TO_PEERS)}

    def _new_client(self, *, is_of_load: bool) -> _Client:
        random = Random(self._next_client)
        client = _Client(f"c{self._next_client}", is_of_load, Memory(self._log_groups, random))
        self._next_client += len(self._peers)
        return client

    def _home_of(self, address: str) -> int | None:
        """Return the node of the client with this address, or None if there can be no such client."""
        if not (match := _CLIENT.fullmatch(address)):
            return None
        number = int(match[1])
        home = (number - 1) % len(self._peers)
        is_unborn = home == self._node and number >= self._next_client and not self._has_twin
        return None if is_unborn else home

    def _exists(self, address: str) -> bool:
        return address in self._peers or address in ADDRESSES or self._home_of(address) is not None

    def _numbered(self, message: Message) -> bytes:
        return line_of(next(self._ids), message.src, message.dest, message.body)

    def _ask(self, client: _Client, request: Request) -> ToProgram:
        client.last_msg_id += 1
        if client.is_of_load:
            self._counts[OF_CLIENTS] += 1
        body = {"type": request.type, **request.fields, "msg_id": client.last_msg_id}
        return ToProgram(line_of(next(self._ids), client.address, self._address, body))

    def _send(self, waiting: _Open) -> ToProgram:
        effect = self._ask(waiting.client, waiting.request)
        self._open[waiting.client.address, waiting.client.last_msg_id] = waiting
        if len(self._open) > OPEN_MAX:
            del self._open[next(iter(self._open))]
        return effect

    def _take_reply(self, address: str, body: Body) -> list[Effect]:
        msg_id = body.get("in_reply_to")
        if address == self._starter.address and not self.ready:
            return self._go_on_starting(body) if type(msg_id) is int and msg_id == self._starter.last_msg_id else []
        waiting = self._open.pop((address, msg_id), None) if type(msg_id) is int else None
        if waiting is None:
            return []
        if waiting.client.is_of_load:
            self._counts[OF_CLIENTS] += 1
        try:
            following = _next_request(waiting, body)
        except StopIteration as end:
            return [Reply(waiting.number, "ok", end.value)]
        except ErrorReply as error:
            return [Reply(waiting.number, "fail" if error.is_definite else "info", error=str(error))]
        except MalformedReply as error:
            return [Reply(waiting.number, "info", error=str(error), malformed=True)]
        return [self._send(waiting._replace(request=following))]

    def _go_on_starting(self, reply: Body) -> list[Effect]:
        """Take the reply to `init` or `topology`.  Only its type matters.  Raises ProtocolBroken."""
        if reply.get("type") != f"{self.awaits}_ok":
            raise ProtocolBroken(f"answered {self.awaits} with {as_text(reply)}, and not with {self.awaits}_ok")
        if self.awaits == "init" and self._workload.has_topology:
            self.awaits = "topology"
            return [self._ask(self._starter, Request("topology", {"topology": grid(len(self._peers))}))]
        self.ready = True
        self.awaits = ""
        effects = [effect for request, op in self._queued for effect in self.submit(request, op)]
        self._queued.clear()
        return effects


def _next_request(waiting: _Open, reply: Body) -> Request:
    """Give the reply to its conversation.  Raises StopIteration with the result, ErrorReply and MalformedReply."""
    try:
        checked(reply, waiting.request.type, waiting.request.reply)
    except ErrorReply as error:
        return waiting.conversation.throw(error)
    return waiting.conversation.send(reply)
