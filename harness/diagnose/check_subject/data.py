"""Probes of a subject's actions and data.  Each yields the mistakes that it has seen.

A probe that gets no answer yields nothing: a system may refuse, and campaigns judge that.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from typing import Any

from checkers.evidence.evidence import Evidence
from checkers.exposure.exposure import FOR_FILES_OUTSIDE
from checkers.service.crashes import FILES_LOST, lost_files
from checkers.words import named_files
from harness.backends.disk_watch import OUTSIDE
from harness.diagnose.check_subject.steps import Note
from harness.diagnose.check_subject.trial import Item, Reply, Trial, is_lock
from harness.subjects.adapter.flags import REFUSE
from harness.subjects.subject import Subject

SILENT, SILENT_S, SILENT_CLIENTS = "unserved", 1.0, 24
"""The name of the objects, the time and the clients of the load that no node can serve."""
PLACE = "place of the data"
SPREAD_S = 1.0
"""The time for a write to reach the disks of other nodes, and for restarted nodes to load their data."""


def read_back(trial: Trial) -> Iterator[str]:
    """One client must read nothing at first, and then its write, under that key alone."""
    for item in (item for item in trial.items if item.workload.a_read and item.workload.example[0]):
        before = trial.read(trial.writer, item)
        if before.ok and before.value != item.workload.empty:
            causes = "is the result a constant, or does data of an earlier run lie outside the node's disk?"
            yield f"read returned {before.value!r:.60} before any write, and not {item.workload.empty}: {causes}"
        elif write := trial.write(item):
            yield from _read_after(trial, item, *write)


def _read_after(trial: Trial, item: Item, action: str, value: Any) -> Iterator[str]:
    def shows(reply: Reply) -> bool:
        workload = item.workload
        if workload.read.as_changes or workload.example == ([workload.a_write], workload.a_write[1]):
            return reply == ("ok", [value] if workload.read.as_changes else value)
        return reply.ok and reply.value != item.workload.empty

    if trial.until(lambda: shows(trial.read(trial.writer, item))):
        if "objects" in trial.subject.takes and shows(trial.read(trial.writer, item._replace(name=f"{item.name}-2"))):
            seen = f"read of another key returned what {action} wrote to {item.name!r}"
            takes = json.dumps([word for word in trial.subject.takes if word != "objects"])
            remedy = f"if the system has only one object, put takes = {takes} in the subject file"
            if trial.subject.kind.has_adapter:
                remedy += ", or store the key with each value, and let the read return only the values of its key"
            if trial.subject.kind.judged_by_protocol:  # its file has no `takes`
                remedy = "its workload has several keys"
            yield f"{seen}: the actions ignore the key; {remedy}"
    elif (last := trial.read(trial.writer, item)).ok and not shows(last):
        cause = "read must return the value as it was written, with its type"
        if last.value == item.workload.empty:
            cause = f"read returns a constant, or {action} hides an error or does not wait for its answer"
        yield f"read returned {last.value!r:.60} after {action} of {value!r}, even for one client on one node: {cause}"


def refusals(trial: Trial) -> Iterator[str]:
    """A `cas` from a value that was never written must not succeed, nor an `acquire` of a held lock."""
    remedy = (
        f"a false result counts as success, so {REFUSE}" if trial.subject.kind.has_adapter else "answer with Refuse"
    )
    for item in trial.items:
        if "cas" in item.workload.refusable and trial.call(trial.writer, item, "cas", [-1, -2]).ok:
            changed = trial.read(trial.writer, item) == ("ok", -2)
            yield f"cas succeeded although the old value was another: {'it does not compare' if changed else remedy}"
        if is_lock(item.workload) and (held := trial.write(item)):
            if trial.call(trial.writer, item, "acquire", held[1] + 1000).ok:
                yield f"acquire succeeded although another owner held the lock: {remedy}"
            elif trial.call(trial.writer, item, "release", held[1] + 1000).ok:
                yield f"release succeeded although another owner held the lock: {remedy}"
            trial.call(trial.writer, item, "release", held[1])


def replication(trial: Trial) -> Iterator[str]:
    """A write on one node must come to show on each node that answers."""
    for item in trial.items:
        if apart := _apart(trial, item):
            seen = f"after a write on {trial.names[trial.writer]}, {trial.named(apart)} did not show it"
            yield f"{seen} within {trial.wait_s:g} s: the nodes do not form one cluster; check their peers and ports"
            return


def _apart(trial: Trial, item: Item) -> list[int]:
    if is_lock(item.workload) and (held := trial.write(item)):
        return [node for node in trial.nodes if trial.call(node, item, "acquire", held[1] + 1000 + node).ok]
    if not item.read:
        return []
    before = {node: reply for node in trial.nodes if (reply := trial.read(node, item)).ok}

    def behind() -> list[int]:
        return [node for node in before if trial.read(node, item) == before[node]]

    return behind() if trial.write(item) and not trial.until(lambda: not behind()) else []


def unservable(subject: Subject, nodes: int) -> list[str]:
    """The types for `load_unserved`."""
    known = {type: workload for type, workload in subject.workloads.items() if workload.example[0]}
    return [type for type in known if _is_server(subject) or (known[type].linearizable and nodes > 1)]


def load_unserved(trial: Trial) -> None:
    """Send a load that no correct subject can acknowledge.  `hidden_errors` judges it in the history.

    A server is paused, and then killed, so its clients get time-outs and broken connections.  Any other subject runs
    its actions inside the node, so only a linearizable type without its peers is sure to fail.
    """
    cluster, nodes, is_server = trial.cluster, trial.all_nodes, _is_server(trial.subject)
    with cluster.pause(*nodes) if is_server else cluster.partition(*([node] for node in nodes)) as fault:
        for type in unservable(trial.subject, len(cluster)):
            fields = {"clients": SILENT_CLIENTS, "rate": 10 * SILENT_CLIENTS, "reads": 0.3, "objects": 1}
            cluster.workload(type, duration_s=0.1, object=f"{SILENT}-{type}", **fields)
        cluster.sleep(SILENT_S if is_server else 5 * SILENT_S)
        if is_server:
            with cluster.kill(*nodes):
                fault.stop()
                cluster.sleep(SILENT_S / 4)


def hidden_errors(trial: Trial, evidence: Evidence) -> Iterator[str]:
    kind = "kill" if _is_server(trial.subject) else "partition"
    load = [op for op in evidence.operations if SILENT in op.object and not op.invoke.final and op.invoke.by_client]
    ends = (event.begun or event.t for _, event in evidence.faults if event.stage == "lifted" and kind in event.fault)
    end = min((end for end in ends if load and end > load[0].start_ns), default=0)
    done = [op for op in load if op.ok and op.end_ns < end]
    for action in sorted({op.action for op in done}):
        nodes = sorted({op.node for op in done if op.action == action})
        if _is_server(trial.subject):
            causes = "it hides an error, does not wait for the answer, or does not use the server"
            yield f"{action} returned although no server could answer: {causes}; let the exception out"
        elif action in ("write", "acquire") and len(nodes) > 1:
            causes = "it hides an error, or does not wait for the other nodes"
            yield f"{action} succeeded on each of {trial.named(nodes)} while all links were down: {causes}"


def _is_server(subject: Subject) -> bool:
    return subject.kind.has_adapter and not subject.kind.in_python


def outside_data(trial: Trial, calm: Evidence) -> Iterator[str]:
    """No node may write outside its disk in the run without faults, and no write may survive a wipe of all nodes.

    Data in memory passes, as data on the node's disk does.
    """
    if outside := next(iter(calm.told(OUTSIDE)), None):
        seen = f"{trial.names[outside.node]} wrote outside its disk ({named_files(outside.data)})"
        finding = f"{seen}, so a run with a power loss is unknown; {FOR_FILES_OUTSIDE}"
        yield finding if trial.subject.claims_durability else Note(finding)
    written = [(item, left) for item in trial.items if (left := _leave_trace(trial, item))]
    if not written:
        return
    trial.cluster.sleep(SPREAD_S)
    trial.cluster.kill(*trial.all_nodes, disk="wipe").stop()
    trial.cluster.sleep(SPREAD_S)
    for item, left in written:
        if _survives(trial, item, left):
            place = "the node's records, as in a file or a class attribute; keep it by Persist"
            if trial.subject.kind.has_adapter:
                place = "node.data, where no fault reaches it; give the program a path in node.data"
            yield f"a write to {item.name!r} survived a kill and a wipe of all nodes: data lies outside {place}"
            return


def lost_at_restart(subject: Subject, evidence: Evidence) -> Iterator[str]:
    """A container's data must not end with the container.  `evidence` is that of a run with a restart under load.

    Files of no importance are lost, too.  So a loss is a mistake only if the node has left its disk alone, and needs
    data: it has crashed without the files, or all nodes of the subject claim to keep data.
    """
    all_keep_data = subject.claims_durability and len(subject.roles) < 2
    crashed = {crash.node for crash in evidence.crashes}
    for loss in evidence.told(FILES_LOST):
        seen = f"a restart of {evidence.header.nodes[loss.node].agent} lost {lost_files(loss)}"
        if loss.data["disk_idle"] and (all_keep_data or loss.node in crashed):
            yield f"{seen}: give the program, or the image's entry script, a path in node.data"
        else:
            yield Note(f"{seen}: if the program needs these files, give it a path in node.data")


def _leave_trace(trial: Trial, item: Item) -> Reply | None:
    """Write, and return the reply that shows the write."""
    if is_lock(item.workload):
        return (held := trial.write(item)) and Reply("ok", held[1])
    if not item.read or not trial.until(lambda: trial.read(trial.writer, item).ok):
        return None
    before = trial.read(trial.writer, item)
    if trial.write(item) and trial.until(lambda: (now := trial.read(trial.writer, item)).ok and now != before):
        return after if (after := trial.read(trial.writer, item)).ok and after != before else None
    return None


def _survives(trial: Trial, item: Item, left: Reply) -> bool:
    if is_lock(item.workload):  # only the holder can release
        fresh = item._replace(name=f"{item.name}-2")
        return bool(trial.write(fresh)) and trial.call(trial.writer, item, "release", left.value).ok
    trial.until(lambda: trial.read(trial.writer, item).ok)
    return any(trial.read(node, item) == left for node in trial.nodes)
