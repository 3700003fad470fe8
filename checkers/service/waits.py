"""How long clients waited for each request, and how much of that time was the subject's.

A wait begins when its request is due, and not when it is sent.  Otherwise a stall would hide the requests that it holds
up, which is coordinated omission (Tene, "How not to measure latency").  A wait has these parts:

    due          its client is free       the call begins          the call ends      the harness has the answer
     |-- queue --------|-- the harness's delay --|---- the call ----------|-- the harness's delay --|

The harness's own delays never count.  The rest gives two bounds.  The subject took *at most* the queue and the call.
It took *at least* the call, or what was left of the client's previous call when the request was due.  The bounds differ
if a client is too slow for its rate although each answer is quick, or if the harness stood still during a call.

Two sorts of waits have no operation.  A request that *never began* has waited until the end of the load.  A closed load
*omits* requests while it waits for a slow answer.  They are added as HdrHistogram's correction adds them: one for each
usual interval between two requests of a client.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator
from functools import cached_property
from itertools import accumulate, pairwise
from operator import attrgetter
from statistics import median_low
from typing import Literal, NamedTuple

from checkers import client_errors
from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.evidence.spans import FOREVER, Span, without
from checkers.service.lateness import TIME_OUTS
from checkers.service.requests import PlannedLoad, Requests, load_as_run, never_begun
from checkers.service.served import SERVED, Service, services_of

Ending = Literal["ok", "failed", "unanswered"]
Window = Literal["calm", "faulted"]
STOOD_STILL = "harness-stood-still"


class Wait(NamedTuple):
    """One request.  If it is "unanswered", its latency is at least `ns`.  `event` is None if it was never sent."""

    action: str
    span: Span
    ending: Ending
    event: int | None
    own_delay_ns: int = 0
    queued_ns: int = 0
    """The part of `ns` that another client might have saved."""
    stood_still_ns: int = 0
    """The part of `ns` in which the harness stood still, and perhaps the whole machine."""
    omitted: bool = False
    service: Service | None = None
    """None if only its time can tell, because the harness has stopped waiting or has never sent it."""
    error: str = ""

    @property
    def is_served(self) -> bool:
        return self.service == SERVED

    @property
    def is_unserved(self) -> bool:
        """Whether it ended without the answer that was due, however quickly."""
        return self.service is not None and self.service.kind == "missed"

    @property
    def is_doubtful(self) -> bool:
        return self.service is not None and self.service.kind == "doubtful"

    @property
    def ns(self) -> int:
        """The most that the subject took."""
        return self.span.end - self.span.begin - self.own_delay_ns

    @property
    def least_ns(self) -> int:
        return max(0, self.ns - self.queued_ns - self.stood_still_ns)


def in_windows(evidence: Evidence, *, recovery_ns: int = 0) -> Iterator[tuple[Window, Wait]]:
    """Yield each wait with its window.  It is "faulted" if it overlaps a fault, or the `recovery_ns` after one."""
    calm = calm_times(evidence, recovery_ns=recovery_ns)
    for wait in all_waits(evidence):
        yield window_of(wait, calm), wait


def calm_times(evidence: Evidence, *, recovery_ns: int = 0) -> list[Span]:
    """Return the times without a fault, and without the `recovery_ns` after one.  The first has no beginning."""
    ends = [*(event.t for _, event in evidence.faults), FOREVER][1:]
    faulted = [
        Span(event.t, end + recovery_ns)
        for (number, event), end in zip(evidence.faults, ends, strict=True)
        if evidence.disturbed.after(number)
    ]
    return without(Span(-FOREVER, FOREVER), faulted)


def window_of(wait: Wait, calm: list[Span]) -> Window:
    last = calm[bisect_right(calm, (wait.span.begin, FOREVER)) - 1]
    return "calm" if wait.span.end < last.end else "faulted"


def waits_of(evidence: Evidence, requests: Requests) -> Iterator[Wait]:
    """Yield the waits of the requests that were sent."""
    return map(_Clients(evidence, requests).wait_of, (*requests.ended, *requests.flying))


def all_waits(evidence: Evidence) -> list[Wait]:
    """Return the waits of the requests that were sent, that never began, and that a closed load has omitted."""
    load = load_as_run(evidence)
    requests = Requests.of(evidence, load)
    clients = _Clients(evidence, requests)
    sent = {op.invoke.op: clients.wait_of(op) for op in (*requests.ended, *requests.flying)}
    services = services_of(evidence, requests.ended)
    for op in requests.ended:
        if not op.ok and op.complete.error != client_errors.TIME_OUT:
            sent[op.invoke.op] = sent[op.invoke.op]._replace(service=services[op.number])
    return [*sent.values(), *_never_begun(evidence, load, clients), *_omitted(load, clients, sent)]


def _never_begun(evidence: Evidence, load: PlannedLoad, clients: _Clients) -> Iterator[Wait]:
    for planned in never_begun(evidence, load, due_by_ns=load.load_ns):
        busy_until = clients.busy_until(planned.client, planned.at_ns)
        if busy_until > planned.at_ns:  # otherwise the harness has left it out
            span = Span(planned.at_ns, max(busy_until, load.load_ns))
            stood_still_ns = clients.standstills.within(Span(span.begin, busy_until))
            yield Wait(planned.action, span, "unanswered", None, 0, span.end - busy_until, stood_still_ns)


def _omitted(load: PlannedLoad, clients: _Clients, sent: dict[int, Wait]) -> Iterator[Wait]:
    """The usual interval is that of all closed clients, because one client may have had only slow answers."""
    planned = Counter(op.client for op in load.operations if op.closed)
    gaps = [after.start_ns - before.start_ns for name in planned for before, after in pairwise(clients.sent_by(name))]
    usual_ns = median_low(gaps) if gaps else 0
    for name, count in planned.items():
        interval_ns = max(usual_ns, load.load_ns // count, 1)  # the rate of a closed load is its limit
        for op in clients.sent_by(name):
            wait = sent[op.invoke.op]
            last_due = min(wait.span.begin + wait.ns - interval_ns, load.load_ns)
            for due in range(wait.span.begin + interval_ns, last_due + 1, interval_ns):
                yield wait._replace(span=Span(due, wait.span.end), event=None, omitted=True)


class _Standstills:
    """The times in which the harness stood still.  They do not overlap."""

    def __init__(self, spans: Iterable[Span]) -> None:
        self._spans = sorted(spans)
        self._sums = [0, *accumulate(span.end - span.begin for span in self._spans)]

    def within(self, span: Span) -> int:
        return self._until(span.end) - self._until(span.begin) if self._spans else 0

    def _until(self, t: int) -> int:
        begun = bisect_left(self._spans, (t, 0))
        return self._sums[begun] - max(0, self._spans[begun - 1].end - t) if begun else 0


class _Clients:
    """The requests of each client.  A client stays the same when it goes on as a new process."""

    def __init__(self, evidence: Evidence, requests: Requests) -> None:
        self._requests = requests
        self._end = evidence.end
        self.standstills = _Standstills(
            Span(event.t - event.data["for_ns"], event.t) for event in evidence.told(STOOD_STILL)
        )

    @cached_property
    def _sent(self) -> dict[str, list[Operation]]:
        sent = defaultdict(list)
        for op in sorted((*self._requests.ended, *self._requests.flying), key=attrgetter("invoked_at")):
            sent[_client_of(op)].append(op)
        return sent

    def sent_by(self, client: str) -> list[Operation]:
        return self._sent.get(client, [])

    def busy_until(self, client: str, t: int) -> int:
        """Return the end of the last request that the client has begun before `t`, or `t` if that is later."""
        sent = self.sent_by(client)
        begun = bisect_left(sent, t, key=attrgetter("start_ns"))
        return max(t, self._end_of(sent[begun - 1])) if begun else t

    def wait_of(self, op: Operation) -> Wait:
        due, start, end = op.invoke.intended, op.start_ns, self._end_of(op)
        call_ns = op.complete.took_ns or end - start
        least_ns, queue_ns = call_ns, 0
        if start > due:
            client = _client_of(op)
            free = self._free_before(op, client)
            queue_ns = free - due - self.standstills.within(Span(due, free))
            behind_ns = min(self.busy_until(client, due + 1), free) - due
            least_ns = max(call_ns, min(behind_ns, queue_ns))
        most_ns = queue_ns + call_ns
        unanswered = op.outcome == "info" or op.complete.error in TIME_OUTS
        return Wait(
            op.action,
            Span(due, end),
            "ok" if op.ok else "unanswered" if unanswered else "failed",
            op.number,
            own_delay_ns=end - due - most_ns,
            queued_ns=most_ns - least_ns,
            stood_still_ns=self.standstills.within(Span(due, end)),
            service=SERVED if op.ok else None,
            error=op.complete.error or "",
        )

    def _free_before(self, op: Operation, client: str) -> int:
        """Return the time from which the client could have sent `op`."""
        sent = self.sent_by(client)
        place = bisect_left(sent, op.invoked_at, key=attrgetter("invoked_at"))
        previous_end = self._end_of(sent[place - 1]) if place else 0
        return min(max(previous_end, op.invoke.intended), op.start_ns)

    def _end_of(self, op: Operation) -> int:
        return self._end if op.end_ns == FOREVER else op.end_ns


def _client_of(op: Operation) -> str:
    return op.process.partition(".")[0]
