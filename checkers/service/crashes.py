"""Crashes: no node ends by itself, no work grows without bound, and all nodes end without error after the run.

    `node-crashed`  a node ended, and no fault of the harness killed it.  The message has the last output of the
                    process, and names files that a restart has lost.  A simulated node that ends or never becomes ready
                    at its first start has crashed, too, if the nodes can start with another seed
    `bad-exit`      after the run, a node was asked to end, and did so with an error or too late
    `task-failed`   an exception ended a task of an asyncio program, and the program never awaited that task.  An
                    exception that ends a thread counts, too.  An expected exception, or an exception in a callback or a
                    connection handler, is only a note
    `deadlock`      threads of a simulated program wait for each other.  This is found when the node stops
    `storm`         messages, timers or tasks multiplied until a simulated run had spent its budget of work, and ended

These exits do not count as crashes:

    - A Byzantine node ends.
    - A node ends while it is no longer a member, or while a fault has damaged its files.
    - A node refuses to restart until the harness has called the adapter's `recover`.
    - A node ends while its clock is skewed, and the subject does not claim to tolerate wrong clocks.
    - A node with a restart policy ends under faults.  It is a crash if a ready node ends before the first fault,
      or still keeps ending after the heal.

Cannot see: a node that hangs (see `availability`), or one that a supervisor restarts before the backend polls it.

For maintainers: Each anomaly has data["cause"], which tells different crashes apart (`causes`).  It has
data["advice"] if a restart policy or `depends_on` may be all that the node lacks.  The backend reports
the events "crashed", "start-failed" and "files-lost".  No other checker judges a run with "start-failed".
`checkers.evidence.excuses` and `restarts` decide which exits are allowed.  Complexity: O(1) an event.
"""

from __future__ import annotations

from collections.abc import Container, Sequence

import msgspec

from checkers.checker import Checker, Options
from checkers.evidence.evidence import Evidence, Told
from checkers.evidence.stops import STOPPED
from checkers.history import NodeEvent
from checkers.service.causes import cause
from checkers.service.restarts import EXITED, Unexplained, crash_advice, restart_notes, unexplained_exits
from checkers.traits import Traits
from checkers.verdict import Anomaly, CheckResult, result
from checkers.words import counted, named_files, nodes

NAME = "crashes"
ENDS = {"crashed": ("node-crashed", "crashed"), "bad-exit": ("bad-exit", "did not end well when it was asked to")}
TASK_FAILED = "task-failed"
DEADLOCK = "deadlock"
STORM = "storm"
FILES_LOST = "files-lost"
START_FAILED = "start-failed"
PROGRAM_EVENTS = ("exception", "awaited", DEADLOCK)
"""What `unhandled` reads."""


class Unhandled(msgspec.Struct):
    """The exceptions of one type from one place, or such deadlocks.  `where` and `event` are those of the first."""

    cause: str
    where: str
    error: str
    traceback: list[str]
    is_anomaly: bool
    event: int
    nodes: list[int] = []
    kind: str = "exception"
    nodes_by_where: dict[str, list[int]] = {}
    """Each thread or task, with the nodes on which it happened there."""


def unhandled(events: Sequence[tuple[int, NodeEvent]]) -> list[Unhandled]:
    """Return the distinct exceptions among numbered events, with the anomalies first."""
    awaited = {(event.node, str(event.data.get("task"))) for _, event in events if event.name == "awaited"}
    found: dict[tuple[str, bool], Unhandled] = {}
    for number, event in events:
        data = event.data
        if event.name not in ("exception", DEADLOCK) or not isinstance(data.get("traceback"), list):
            continue
        fails = data.get("expected") is False and "task" in data and (event.node, str(data["task"])) not in awaited
        fails |= event.name == DEADLOCK
        error = str(data.get("error"))
        new = Unhandled(cause(error), str(data.get("in")), error, list(map(str, data["traceback"])), fails, number)
        first = found.setdefault((new.cause, fails), msgspec.structs.replace(new, kind=event.name))
        for numbers in (first.nodes, first.nodes_by_where.setdefault(new.where, [])):
            if event.node not in numbers:
                numbers.append(event.node)
    return sorted(found.values(), key=lambda exception: not exception.is_anomaly)


def check(evidence: Evidence, options: Options) -> CheckResult:
    """Invalid with any crash.  Unknown if no node was seen to start."""
    losses = [*evidence.told(FILES_LOST)]
    ends = (*evidence.crashes, *evidence.told("bad-exit"))
    anomalies = [_anomaly(end, losses, crash_advice(evidence, end)) for end in ends if end.node in evidence.correct]
    anomalies += (_unexplained(found) for found in unexplained_exits(evidence) if found.exit.node in evidence.correct)
    anomalies += map(_storm, evidence.told(STORM))
    of_correct_nodes = (told for told in evidence.told(*PROGRAM_EVENTS) if told.node in evidence.correct)
    exceptions = (told for told in of_correct_nodes if told.number not in evidence.excused_ends)
    stops = [*evidence.told(STOPPED)]
    restarted = {told.node for told in evidence.told(STOPPED, EXITED)}
    raised = unhandled([(told.number, told.event) for told in exceptions if not is_exit_of(restarted, told.event)])
    anomalies += [_failed_task(found) for found in raised if found.is_anomaly]
    notes = restart_notes(evidence)
    notes += [f"exception in {found.where}: {found.error}" for found in raised if not found.is_anomaly]
    if crash := next((crash for crash in evidence.crashes if crash.node not in evidence.correct), None):
        notes.append(f"node {crash.node} is Byzantine, so its crash is not judged: {crash.data.get('error')}")
    if stops:
        notes.append(_stops_note(stops))
    for failure in evidence.told(START_FAILED):
        notes.append(f"the load never began; with seed {failure.data.get('starting_seed')}, all nodes start")
    if loss := next((loss for loss in losses if loss.data.get("disk_idle")), None):
        notes.append(f"a restart of node {loss.node} lost {lost_files(loss)}")
    starts = len([*evidence.told("started")])
    unknown = [] if starts else ["no node was seen to start"]
    return result(NAME, anomalies, unknown=unknown, notes=notes, figures={"starts": starts})


def is_exit_of(restarted: Container[int], exception: NodeEvent) -> bool:
    """A task that calls `sys.exit` also ends by an exception.  That is no failure if its node has started again."""
    return exception.node in restarted and str(exception.data.get("error")).startswith("SystemExit")


def _stops_note(stops: Sequence[Told]) -> str:
    stopped = nodes({stop.node for stop in stops})
    return (
        f"{stopped} stopped under a skew ({counted(len(stops), 'time')}), first by {stops[0].data.get('error')}; "
        'with offers = ["clock"], that is a crash'
    )


def lost_files(loss: Told) -> str:
    """Name the files of an event "files-lost"."""
    return f"what it had written outside node.data ({named_files(loss.data)})"


def _anomaly(end: Told, losses: Sequence[Told], advice: str | None) -> Anomaly:
    name, how = ENDS[end.name]
    error = str(end.data.get("error", "no reason is known"))
    events = [end.number]
    if end.data.get("at_start"):
        how = "failed to start"
    if earlier := [loss for loss in losses if loss.node == end.node and loss.number < end.number]:
        how += f" after a restart had lost {lost_files(earlier[-1])}"
        events.append(earlier[-1].number)
    data = {"node": end.node, "cause": cause(error)}
    if end.data.get("hangs"):
        data["hangs"] = True
    if advice:
        data["advice"] = advice
    return Anomaly(name, f"node {end.node} {how}: {error}", events, data)


def _unexplained(found: Unexplained) -> Anomaly:
    node, error = found.exit.node, str(found.exit.data.get("error"))
    data = {"node": node, "cause": cause(error)}
    return Anomaly("node-crashed", f"node {node} {found.how}: {error}", [found.exit.number], data)


def _storm(told: Told) -> Anomaly:
    data = told.data
    if "links" in data:
        links = ", ".join(f"{source}->{target}" for source, target in data["links"])
        where = f"on the link{'s' * (len(data['links']) > 1)} {links}"
        sample = f'"{data["sample"]}", {data["bytes"]:,} bytes'
    else:
        where = f"on node{'s' * (len(data['nodes']) > 1)} {', '.join(map(str, data['nodes'])) or told.node}"
        sample = data["sample"] or "none"
    spent = f"{data['events']:,} events in {data['span_ns'] / 1e9:.3f} s spent the budget of work, and ended the run"
    message = f"a storm of {data['of']} {where}; a sample: {sample}; {spent}"
    return Anomaly(STORM, message, [told.number], {**data, "node": told.node, "cause": str(data["of"])})


def _failed_task(found: Unhandled) -> Anomaly:
    data = {"node": found.nodes[0], "cause": found.cause, "traceback": found.traceback}
    if found.kind == DEADLOCK:
        return Anomaly(DEADLOCK, f"node {found.nodes[0]}: {found.error}: {found.where}", [found.event], data)
    return Anomaly(TASK_FAILED, f"node {found.nodes[0]}: {found.where} ended by {found.error}", [found.event], data)


CHECKER = Checker(
    name=NAME,
    check=check,
    anomalies=("node-crashed", "bad-exit", TASK_FAILED, DEADLOCK, STORM),
    traits=Traits(has_causes=True),
)
