"""The policy of the fault `http-error`.

It follows each connection from its SYN, and changes nothing until a call is hit.  Then it *takes over* the connection:
the server gets a reset, and the caller gets the error and a FIN, with the numbers that it expects from the server.  No
segment passes between the two again, so no numbers need rewriting.  The policy acknowledges what the caller still
sends, such as the rest of a large body.

A call is hit in place of one of three segments:

    before    the one that completes the head of the request.  So the server never has a request to act on.
    after     the one with the first digit of the final status
    body      the one with the first bytes of the response's body

In the last two cases, the caller gets the segment up to that place, so interim and earlier responses stay whole.

A call is spared while its caller holds segments behind a gap, because those would mix with the forged ones.
"""

from __future__ import annotations

from collections.abc import Iterable

from faults.fault import Proof
from faults.middlebox.box import Middlebox, Policy
from faults.middlebox.http_calls import Begun, Call, Calls, Chance, Passed, Step
from faults.middlebox.http_choice import ERRORS, HIT, HITS_TOLD_MAX, Choice, Error, Moment, Rule
from faults.middlebox.http_framing import CannotFollow
from faults.middlebox.http_responses import VERSION, error_response
from faults.middlebox.protocols import PIPELINED
from faults.middlebox.tcp import WRAP, Flow, Kind, Segment, Stream, ack, remember, reset

NOTHING_TO_HIT = "HTTP errors had nothing to hit: no plain HTTP/1.1 call passed their links"
FORGED_BYTES_MAX = 8192
"""In one segment."""


class _Connection:
    """`flow` leads from the caller to the server.  `calls` is None once the connection cannot be followed."""

    def __init__(self, syn: Segment) -> None:
        self.flow = syn.flow
        self.requests = Stream(syn)
        self.responses: Stream | None = None
        self.calls: Calls | None = Calls()
        self.forged_end = 0


class HttpErrors(Policy):
    def __init__(self, box: Middlebox) -> None:
        super().__init__(box)
        self._installed_at = box.now()
        self._in_force: dict[str, Choice] = {}
        self._followed: dict[Flow, _Connection] = {}
        self._taken_over: dict[Flow, _Connection] = {}
        self._last_chance: dict[tuple[tuple[int, int], str, Moment], int] = {}

    def apply(self, name: str, fault: Rule) -> None:
        self._in_force[name] = Choice(fault)

    def lift(self, name: str) -> Proof:
        choice = self._in_force.pop(name, None)
        if choice is None:
            return {"bites": 0}
        if not choice.pairs and choice.takes_any_route:
            return {"bites": 0, "skipped": NOTHING_TO_HIT, "nothing_to_hit": NOTHING_TO_HIT}
        pairs_hit = sum(pair.hits > 0 for pair in choice.pairs.values())
        return {"bites": choice.hits, "pairs": len(choice.pairs), "pairs_hit": pairs_hit}

    def intercept(self, segment: Segment) -> list[Segment] | None:
        flow, back = segment.flow, segment.flow.turned()
        if segment.kind == "syn":
            self._open(segment)
        if taken := self._taken_over.get(flow):
            return _swallow(taken, segment)
        if back in self._taken_over:  # the server may have ignored its reset
            return [] if segment.kind == "reset" else [reset(back, segment.acknowledged)]
        connection = self._followed.get(flow) or self._followed.get(back)
        if connection is None:
            return None
        forged = self._follow(connection, segment)
        if segment.kind == "reset" or (segment.kind == "fin" and flow != connection.flow):
            self._followed.pop(connection.flow, None)
        return forged

    def _open(self, syn: Segment) -> None:
        """A SYN may be a copy, or use the ports of an earlier connection."""
        known = self._followed.get(syn.flow) or self._taken_over.get(syn.flow)
        if known is None or known.requests.first != syn.number:
            self._taken_over.pop(syn.flow, None)
            remember(self._followed, syn.flow, _Connection(syn))

    def _follow(self, connection: _Connection, segment: Segment) -> list[Segment] | None:
        if segment.kind == "syn-ack" and connection.responses is None:
            connection.responses = Stream(segment)
        calls, responses = connection.calls, connection.responses
        if calls is None or responses is None:
            return None
        server_expects, caller_expects = connection.requests.expected, responses.expected
        may_hit = not responses.early
        is_request = segment.flow == connection.flow
        stream = connection.requests if is_request else responses
        data = stream.take(segment)
        try:
            if stream.has_overflowed:
                raise CannotFollow
            steps = calls.read_requests(data) if is_request else calls.read_responses(data)
            answer = self._first_hit(connection.flow, steps, data, may_hit=may_hit)
        except CannotFollow:
            connection.calls = None
            if calls.turned_into:
                self.box.protocols.note_protocol(connection.flow.source, calls.turned_into)
            return None
        if answer is None:
            return None
        return [reset(connection.flow, server_expects), *self._take_over(connection, answer, caller_expects)]

    def _first_hit(self, flow: Flow, steps: Iterable[Step], data: bytes, *, may_hit: bool) -> bytes | None:
        """Return the last bytes that the caller gets, if a call is hit at one of the steps that `data` brings."""
        for step in steps:
            call = step.call
            if isinstance(step, Begun):
                self.box.protocols.note_call(flow.source, call.route)
                if step.is_pipelined:
                    self.box.protocols.note_protocol(flow.source, PIPELINED)
            elif isinstance(step, Passed):
                for choice in self._in_force.values():
                    choice.passed(flow.link, call.route, call.lacks)
            elif may_hit and (error := self._hit(flow, call, step.moment)):
                return _answer(step, error, data)
        return None

    def _hit(self, flow: Flow, call: Call, moment: Moment) -> Error | None:
        now, chance = self.box.now(), (flow.link, call.route, moment)
        quiet_ns = now - self._last_chance.get(chance, self._installed_at)
        remember(self._last_chance, chance, now)
        for name, choice in self._in_force.items():
            if error := choice.error_for(flow.link, call.route, moment):
                if choice.hits <= HITS_TOLD_MAX:
                    hit = {"fault": name, "server": flow.target, "route": call.route, "gets": error}
                    self.box.tell(flow.source, HIT, hit | {"quiet_ns": quiet_ns})
                return error
        return None

    def _take_over(self, connection: _Connection, answer: bytes, number: int) -> list[Segment]:
        """Return the segments for the caller, from `number` on."""
        remember(self._taken_over, connection.flow, self._followed.pop(connection.flow))
        connection.calls = None
        parts: list[tuple[Kind, bytes]] = [("window", b"")]
        parts += [("data", answer[at : at + FORGED_BYTES_MAX]) for at in range(0, len(answer), FORGED_BYTES_MAX)]
        parts.append(("fin", b""))
        forged = []
        for kind, data in parts:
            end = (number + self.box.span(kind, data)) % WRAP
            forged.append(Segment(connection.flow.turned(), kind, number, end, connection.requests.expected, data))
            number = end
        connection.forged_end = number
        return forged


def _answer(chance: Chance, error: Error, data: bytes) -> bytes:
    """Return what the caller gets in place of the segment with this `data`."""
    status, method = ERRORS[error].status, chance.call.method
    if chance.moment == "before":
        return VERSION + error_response(status, method)
    if chance.moment == "body":
        return data[: chance.at]
    # "Connection: close" would promise that the server has acted on no later request (RFC 9112, 9.6).
    return data[: chance.at] + error_response(status, method, announces_close=not chance.call.has_successor)


def _swallow(connection: _Connection, segment: Segment) -> list[Segment]:
    """Acknowledge a caller's segment in place of the server."""
    if segment.kind in ("ack", "reset", "syn"):
        return []
    connection.requests.take(segment)
    return [ack(connection.flow.turned(), connection.forged_end, connection.requests.expected)]
