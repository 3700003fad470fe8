"""Recovery: after the heal, the nodes take writes, answer reads, and show the new writes.

    `not-recovered`  a node does not serve by the deadline, as listed below
    `stuck-worker`   a node of a role with `workers = true` does no new work when it is the only worker
    `late-worker`    such a worker does new work only after the deadline and the time for a takeover

`not-recovered` means one of these:

    - A core node that had acknowledged writes takes none, or a core node that had answered reads answers none.  If only
      the leader served during the load, one node is enough.
    - A node never serves, although other nodes of its role do.
    - A follower does not come back from a restart, or has stopped answering.
    - No node answers a read, although writes were acknowledged, and no read failed before the first fault.
    - A core node answers reads, but lacks a new write after a deadline.
    - No node serves an action on one of the keys that the load has used.

An adapter's `recover` starts the deadline again, and a note says that it was needed.  A node that crashed is left to
`crashes`.

The result is unknown if one of these is true:

    - `recover` failed.
    - The machine had no idle CPU for half of the time waited, and a node did not answer at all.  Nodes that keep
      refusing, or keep giving errors, get more time and are then invalid.
    - The requests only timed out, on a network that loses a tenth of its frames or more even after the heal.
    - A fifth of the requests still ends in errors, a deadline after the nodes began to serve again.
    - A write succeeded only in a last try, for which the harness waits half a deadline.  This does not apply to an
      action of your own workload that is also late in a control run without faults, as a long poll is.
    - An action of your own workload is only refused, and is neither in the workload's `refusable` nor in its `example`.
      This does not apply if the workload has no `refusable`, and a control run without faults ends with the same
      refusal.
    - Errors have used up the writes that your own workload has planned for this check.

Cannot see: a node to which the load sent no such request; a single node that takes no writes of a workload without
`example`.

For maintainers: The writes come after the final reads, because a new write could repair or hide what the faults have
broken.  If no node answers a final read, only outside load makes that unknown.  See `evidence.serving`,
`evidence.stuck`, `absent_nodes`, `new_writes`, `repeated_load`, `lasting_refusals` and `workers`.

Complexity: O(1) an operation.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import chain
from math import ceil
from typing import NamedTuple

from checkers import client_errors
from checkers.checker import Checker, Options
from checkers.effects import effects_of
from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.evidence.serving import Serving
from checkers.evidence.spans import FOREVER, Span
from checkers.old_histories import reads_new_writes, repeats_load
from checkers.service import repeated_load
from checkers.service.absent_nodes import fell_silent, have_had_their_time, never_served, never_started
from checkers.service.errors import frequent_errors, is_error
from checkers.service.lasting_refusals import (
    CONTROL,
    LastingRefusal,
    is_rightful,
    is_users_action,
    is_users_refusal,
    lasting_refusals,
)
from checkers.service.lateness import TIME_OUTS
from checkers.service.new_writes import is_read, lags
from checkers.service.workers import LATE_WORKER, STUCK_WORKER, before_turns, judge_workers
from checkers.traits import Property, Traits
from checkers.verdict import Anomaly, CheckResult, Doubt, Note, actions_not_tested, result
from checkers.words import nodes

NAME = "recovery"
NOT_RECOVERED = "not-recovered"
CLEARLY_LATE = 1.2
TIMEOUT_S_MAX = 60
HEAVY_LOSS = 0.1
"""From this share on, the retransmissions of a correct node can outlast a client's timeout again and again."""


class _Finding(NamedTuple):
    """An anomaly with the `requests` that show it, in the time `waited`.  `is_total`: no node answered a final read.

    `is_early`: the harness has not waited for these nodes until the deadline, so nothing is shown yet.
    """

    anomaly: Anomaly
    requests: list[Operation]
    waited: Span
    is_total: bool = False
    is_early: bool = False


def check(evidence: Evidence, options: Options) -> CheckResult:
    """Invalid if a node does not serve again, or does not get new writes."""
    if evidence.healed is None:
        return result(NAME, [], unknown=["the run never came to its heal"])
    workers = judge_workers(evidence)
    evidence = before_turns(evidence)
    found = (*_unserved(evidence), *_behind(evidence), *_unserved_load(evidence))
    findings = [finding for finding in found if not finding.is_early]
    unknown = [*_lasting_errors(evidence), *_late_answers(evidence), *_out_of_values(evidence)]
    notes: list[Note] = []
    for refusal in lasting_refusals(evidence):
        if is_rightful(evidence, refusal):
            notes.append(actions_not_tested("it is refused in the end even without faults", [refusal.action]))
        else:
            unknown.append(_about_refusal(evidence, refusal))
    for call in evidence.told("recover"):
        if error := call.data.get("error"):
            unknown = [f"the adapter's recover failed: {error}", *(finding.anomaly.message for finding in findings)]
            findings = []
        else:
            notes.append("the cluster did not recover by itself: the adapter's recover was needed")
    anomalies = []
    for finding in findings:
        busy = evidence.starvation(finding.waited)
        if busy and _explains(busy, finding, evidence):
            unknown.append(busy.about(finding.anomaly.message))
        elif _loss_explains(finding, evidence):
            loss = f"the network still lost {evidence.header.network.loss:.0%} of its frames"
            unknown.append(f"{finding.anomaly.message}; but {loss}. Make that loss a fault, which ends at the heal")
        else:
            anomalies.append(finding.anomaly)
    anomalies += workers.anomalies
    return result(
        NAME,
        anomalies,
        unknown=[*unknown, *workers.unknown],
        notes=[*dict.fromkeys(notes), *workers.notes],
        figures=workers.figures,
    )


def _explains(busy: Doubt, finding: _Finding, evidence: Evidence) -> bool:
    if finding.is_total and busy.load == "own":
        return False
    return not evidence.are_stuck(finding.requests, {op.node for op in finding.requests})


def _about_refusal(evidence: Evidence, refusal: LastingRefusal) -> str | Doubt:
    finding = _unserved_series(evidence, refusal.tries)
    busy = evidence.starvation(finding.waited)
    if busy and _explains(busy, finding, evidence):
        return busy.about(finding.anomaly.message)
    return f"{finding.anomaly.message}; if a healthy node may refuse this action, list it in the workload's `refusable`"


def _out_of_values(evidence: Evidence) -> Iterator[str]:
    """The harness sends no value twice, so it may have had to stop before the action succeeded again."""
    if evidence.crashes or any(_unserved_load(evidence)):
        return
    writes = [op for op in evidence.recovery if op.writes and repeated_load.series_of(op)]
    for last in {(op.object, op.action): op for op in writes}.values():
        if last.outcome != "info" or not is_users_action(evidence.header, last):
            continue
        tries = [op for op in writes if (op.object, op.action) == (last.object, last.action) and not op.ok]
        yield (
            f"{last.object}: no new {last.action} was left to try after the heal, and clients got "
            f"{frequent_errors(tries)}. Raise Refused if a request has no effect, so that it can be sent again"
        )


def _loss_explains(finding: _Finding, evidence: Evidence) -> bool:
    if evidence.header.network.loss < HEAVY_LOSS:
        return False
    return all(not op.ok and op.complete.error in TIME_OUTS for op in finding.requests)


def not_recovered(evidence: Evidence) -> Iterator[Anomaly]:
    """Yield an anomaly for each type whose writes do not succeed, and for each object that cannot be read.

    The harness goes on asking while there is one, so the deadline need not be over.
    """
    return (finding.anomaly for finding in _unserved(evidence))


def _unserved(evidence: Evidence) -> Iterator[_Finding]:
    crashed = {crash.node for crash in evidence.crashes} & evidence.correct  # a Byzantine crash excuses no other node
    core, since_the_heal = evidence.header.core, Span(evidence.healed or 0, evidence.end)
    named = set(crashed)  # the nodes that have an anomaly already
    for (type, action, name), tries in _tries(evidence).items():
        serving = evidence.serving(type, action)
        if any(op.final for op in tries):  # a read may have succeeded only while we waited for equal nodes
            serving = serving._replace(nodes=serving.nodes | {op.node for op in tries if op.ok})
        only_wrote = not serving.nodes and bool(name)
        if only_wrote:
            serving = _serving_writes(evidence, type, action)
        unread = _unserving(serving, _late_final_reads(evidence, tries), core)
        stuck = (_unserving(serving, tries, core) | unread) - crashed
        if stuck and (serving.side_by_side or not crashed):
            failed = [op for op in tries if op.node in stuck and not op.ok]
            anomaly = _anomaly(evidence, action, failed, serving, tries, only_wrote=only_wrote)
            yield _Finding(anomaly, failed, since_the_heal, is_total=unread.issuperset(core))
            named |= stuck
        if absent := never_served(evidence, serving, tries) - crashed:
            failed = [op for op in tries if op.node in absent]
            others = nodes({op.node for op in tries if op.ok})
            yield _absence(evidence, failed, f"no {action} succeeded on {nodes(absent)}", f"it did on {others}")
            named |= absent
        if repeats_load(evidence.header.plan) and not name and (silent := fell_silent(evidence, action, tries) - named):
            failed = [op for op in tries if op.node in silent]
            yield _absence(evidence, failed, f"{nodes(silent)} answered no {action}", "other nodes do")
            named |= silent
    for requests in never_started(evidence):
        if (node := requests[0].node) not in named:
            what = f"node {node} has not come back from its restart: it answered nothing"
            yield _absence(evidence, requests, what, "another node serves")


def _unserved_load(evidence: Evidence) -> Iterator[_Finding]:
    failed = repeated_load.unserved(evidence.recovery, evidence.header.deadline.total_ns)
    if not failed or evidence.crashes:
        return
    last = failed[-1]
    if any(call.number > last.number for call in evidence.told("recover") if not call.data.get("error")):
        return
    if not is_users_refusal(evidence.header, last):  # `lasting_refusals` has those
        yield _unserved_series(evidence, failed)


def _unserved_series(evidence: Evidence, failed: list[Operation]) -> _Finding:
    last = failed[-1]
    waited = Span(evidence.healed or 0, last.end_ns)
    message = (
        f"{last.object}: no {repeated_load.in_words(last)} succeeded on {nodes({op.node for op in failed})} in the "
        f"{(waited.end - waited.begin) / 1e9:.1f} s after the heal, although the load had such successes, and no "
        f"other client was active; clients got {frequent_errors(failed)}"
    )
    last_tries = {op.node: op.number for op in failed}
    data = {"object": last.object, "action": last.action, "nodes": sorted(last_tries)}
    return _Finding(Anomaly(NOT_RECOVERED, message, sorted(last_tries.values()), data), failed, waited)


def late_requests(evidence: Evidence) -> Iterator[Operation]:
    """Yield the requests that succeeded only because the harness waited longer than clients do.

    A real timer may be a little late, so an answer must have taken clearly longer.
    """
    timeout_ns = evidence.header.plan.get("operation_timeout_ns", FOREVER)
    has_timed_out = False
    for op in evidence.recovery if repeats_load(evidence.header.plan) else ():
        if op.ok and has_timed_out and op.end_ns - op.start_ns > CLEARLY_LATE * timeout_ns:
            yield op
        has_timed_out |= op.complete.error == client_errors.TIME_OUT


def late_users_actions(evidence: Evidence) -> list[list[str]]:
    """Return the [object, action] of the late requests that may be long polls of a user's workload."""
    late = {(op.object, op.action) for op in late_requests(evidence) if is_users_action(evidence.header, op)}
    return [list(pair) for pair in sorted(late)]


def _late_answers(evidence: Evidence) -> Iterator[str]:
    """An action that is also late in the control run is slow by design, and has not been slowed by a fault."""
    workloads = {entry.name: entry.workload for entry in evidence.header.objects}
    in_control = [pair for control in evidence.told(CONTROL) for pair in control.data.get("late", ())]
    by_design = {(workloads.get(name), action) for name, action in in_control}
    for op in late_requests(evidence):
        if (workloads.get(op.object), op.action) in by_design:
            continue
        took_ns, timeout_ns = op.end_ns - op.start_ns, evidence.header.plan["operation_timeout_ns"]
        yield (
            f"{op.object}: a {op.action} took {took_ns / 1e9:.1f} s after the heal, and clients wait only "
            f"{timeout_ns / 1e9:g} s. If the system is that slow by design, write timeout_s = "
            f"{min(ceil(2 * took_ns / 1e9), TIMEOUT_S_MAX)} in the subject file"
        )
        return


def _lasting_errors(evidence: Evidence) -> Iterator[str | Doubt]:
    requests = repeated_load.lasting_errors(evidence.recovery, evidence.header.deadline.total_ns)
    if not requests:
        return
    errors = [op for op in requests if is_error(op)]
    waited_s = (requests[-1].end_ns - (evidence.healed or 0)) / 1e9
    message = (
        f"{len(errors)} of the last {len(requests)} requests ended in errors, {waited_s:.1f} s after the heal; "
        f"clients got {frequent_errors(errors)}. If the system needs longer to recover, raise deadline_s"
    )
    busy = evidence.starvation(Span(requests[0].start_ns, requests[-1].end_ns))
    yield busy.about(message) if busy else message


def _absence(evidence: Evidence, failed: list[Operation], what: str, although: str) -> _Finding:
    """Return the finding about nodes of `absent_nodes`, whose requests have all `failed`."""
    last = {op.node: op for op in failed}
    absent, waited = sorted(last), Span(evidence.healed or 0, evidence.end)
    seconds = (max(op.end_ns for op in failed) - waited.begin) / 1e9
    message = (
        f"{failed[0].object}: {what} in the {seconds:.1f} s after the heal, although {although}; "
        f"clients got {frequent_errors(failed)}"
    )
    data = {"object": failed[0].object, "action": failed[0].action, "nodes": absent}
    anomaly = Anomaly(NOT_RECOVERED, message, [last[node].number for node in absent], data)
    return _Finding(anomaly, failed, waited, is_early=not have_had_their_time(evidence, failed, absent))


def _serving_writes(evidence: Evidence, type: str, read: str) -> Serving:
    """Return the nodes that acknowledged writes, for a type of which faults have let no read succeed.

    One node's read is then enough.  Return no nodes if reads may never have worked: one failed before any fault.
    """
    names = {entry.name for entry in evidence.header.objects if entry.type == type}
    load = [op for op in evidence.operations if op.object in names and op.invoke.by_client]
    harmful = {entry.id for entry in evidence.header.faults if not effects_of(entry.fault).harmless}
    first_fault = next((number for number, event in evidence.faults if event.fault in harmful), None)
    writers: frozenset[int] = frozenset()
    if first_fault is not None and not any(op.action == read and op.completed_at < first_fault for op in load):
        writers = frozenset(op.node for op in load if op.ok)
    return Serving(writers, side_by_side=False, followers_refuse=False)


def _tries(evidence: Evidence) -> dict[tuple[str, str, str], list[Operation]]:
    """Return the harness's reads by (type, action, object), and its new writes by (type, action, "")."""
    entries = {entry.name: entry for entry in evidence.header.objects}
    tries: dict[tuple[str, str, str], list[Operation]] = {}
    polls = (op for op in evidence.operations if op.object in entries and op.process.startswith("observer"))
    new_requests = (op for op in evidence.recovery if not op.final and not repeated_load.series_of(op))
    for op in chain((op for op in polls if is_read(entries[op.object], op)), new_requests):
        if entry := entries.get(op.object) or entries.get(op.object.rpartition("-")[0]):
            tries.setdefault((entry.type, op.action, op.object if is_read(entry, op) else ""), []).append(op)
    return tries


def _late_final_reads(evidence: Evidence, tries: list[Operation]) -> list[Operation]:
    """Return the final reads if the last one came after the deadline, and after any help by an operator."""
    finals = [op for op in tries if op.final]
    due = (evidence.healed or 0) + evidence.header.deadline.total_ns
    if not finals or finals[-1].end_ns < due:
        return []
    was_helped_later = any(call.number > finals[-1].number for call in evidence.told("recover"))
    return [] if was_helped_later else finals


def _behind(evidence: Evidence) -> Iterator[_Finding]:
    if not reads_new_writes(evidence.header.plan):
        return
    for lag in lags(evidence):
        if lag.waited_ns < evidence.header.deadline.total_ns:
            continue
        message = f"{lag.object}: {lag.what}, {lag.waited_ns / 1e9:.1f} s after the new writes"
        data = {"object": lag.object, "action": lag.reads[0].action, "nodes": [read.node for read in lag.reads]}
        events = [lag.write.number, *(read.number for read in lag.reads)]
        asked = (lag.object, lag.reads[0].action, lag.reads[0].value)
        reads = [op for op in evidence.ending if not op.final and (op.object, op.action, op.value) == asked]
        yield _Finding(Anomaly(NOT_RECOVERED, message, events, data), reads, Span(lag.write.end_ns, reads[-1].end_ns))


def _unserving(serving: Serving, tries: list[Operation], core: Iterable[int]) -> set[int]:
    """The nodes that must still succeed in one of these tries."""
    tried = {op.node: False for op in tries} | {op.node: True for op in tries if op.ok}
    failing = {node for node in core if tried.get(node) is False}
    if serving.side_by_side:
        return failing & serving.nodes
    return failing if serving.nodes and not any(tried.values()) else set()


def _anomaly(
    evidence: Evidence,
    action: str,
    failed: list[Operation],
    serving: Serving,
    tries: list[Operation],
    *,
    only_wrote: bool,
) -> Anomaly:
    last = {op.node: op for op in failed}
    stuck, waited = sorted(last), (max(op.end_ns for op in failed) - (evidence.healed or 0)) / 1e9
    where = nodes(stuck) if serving.side_by_side else "any node"
    if any(op.ok and op.node in last for op in tries):
        what = f"no final {action} succeeded on {where}, {waited:.1f} s after the heal"
        when = "before"
    else:
        what = f"no {action} succeeded on {where} in the {waited:.1f} s after the heal"
        when = "during the load"
    subject = "writes" if only_wrote else "it"
    message = (
        f"{failed[0].object}: {what}, although {subject} had on {nodes(serving.nodes)} {when}; "
        f"clients got {frequent_errors(failed)}"
    )
    data = {"object": failed[0].object, "action": action, "nodes": stuck}
    return Anomaly(NOT_RECOVERED, message, [last[node].number for node in stuck], data)


CHECKER = Checker(
    name=NAME,
    check=check,
    anomalies=(NOT_RECOVERED, STUCK_WORKER, LATE_WORKER),
    usual=lambda run: run.bundled,
    traits=Traits(judges=Property.LIVENESS, needs_whole_run=True),
)
