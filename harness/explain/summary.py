"""A run at a glance: the verdict, what was tested, which faults took effect, and what each checker found."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any

import msgspec

from checkers.exposure import exposure
from checkers.exposure.calls import only_called
from checkers.history import FaultEvent, Header, History, Invoke, NodeEvent
from checkers.verdict import CheckResult, Verdict
from checkers.words import clip, counted, duration
from faults.kinds.kind import BaseFault
from faults.kinds.operator import OPERATOR, Operator
from faults.kinds.reactive import ReactiveFault
from faults.planned import PlannedFault
from harness.backends.support import kind_named
from harness.explain.conditions import network_conditions
from harness.explain.figures import count_words, measured
from harness.explain.maelstrom_words import anomaly_text
from harness.explain.program_log import exception_lines, exceptions_of
from harness.explain.remedy import remedy_lines
from harness.explain.render import LOST, LOST_WRITE, failing_anomalies, is_repeated
from harness.explain.schedule import targets
from harness.explain.ticks_table import reservation
from harness.plan.old_plans import upgraded_plan
from harness.plan.plan import PlannedCluster

SEE_VERBOSE = "; --verbose says why"
EXAMPLES_SHOWN = 3
NOTES_SHOWN = 3
MESSAGE_SHOWN = 340
_INDENT = " " * 11


class FaultSummary(msgspec.Struct):
    """One fault of a run.  `seconds` is None unless it began and ended."""

    id: str
    kind: str
    what: str
    effects: int = 0
    seconds: float | None = None
    only_called: str = ""
    """The method that the fault has called, if nothing has shown an effect of it."""


def hits_on_subject(verdict: Verdict) -> dict[str, int]:
    """Return the effects of each fault, as `exposure` has counted them.  A fault of an unused disk or link has none.

    But a power loss also takes a node's memory.  So it counts in an invalid run, where it may have lost a write.
    """
    figures = next((found.figures for found in verdict.results if found.checker == exposure.NAME), {})
    hits: dict[str, int] = figures.get("bites", {})
    if verdict.validity == "invalid":
        return {**hits, **figures.get("bites_without_disk", {})}
    return hits


def faults_of(history: History, verdict: Verdict | None = None) -> list[FaultSummary]:
    """Return the planned faults, and those that a script or a user's fault has injected.

    Without a `verdict`, the effects are only those that the nemesis has seen.
    """
    events = [event for event in history.events if isinstance(event, FaultEvent)]
    entries = [*history.header.faults, *(event.entry for event in events if event.entry)]
    faults = {entry.id: FaultSummary(entry.id, entry.fault, entry.what) for entry in entries}
    for id, needs in _needs(history, events).items():
        if id in faults and faults[id].kind != "custom":
            faults[id].kind = " + ".join(dict.fromkeys(map(kind_named, needs))) or faults[id].kind
    for planned in _planned_faults(history):
        if isinstance(planned.fault, Operator) and planned.fault.action:
            faults[planned.id].kind = faults[planned.id].kind.replace(OPERATOR.shown, planned.fault.action)
    for id, words in only_called(events).items():
        faults[id].only_called = words
    begun: dict[str, int] = {}
    for event in (event for event in events if event.fault in faults):
        fault, hits = faults[event.fault], event.evidence.get("bites")
        fault.effects += int(hits) if isinstance(hits, int | float) else 0
        if event.stage == "injected":
            begun[fault.id] = event.t
        elif event.stage == "lifted" and fault.id in begun:
            fault.seconds = (event.t - begun[fault.id]) / 1e9
    for id, effects in hits_on_subject(verdict).items() if verdict else ():
        if id in faults:
            faults[id].effects = effects
    return list(faults.values())


def _needs(history: History, events: list[FaultEvent]) -> dict[str, list[str]]:
    """Return the capabilities of each fault.  They tell a power loss from a kill, and latency from loss."""
    injected = {event.fault: str(event.evidence.get("needs", "")).split(",") for event in events if event.entry}
    return injected | {fault.id: _own_needs(fault.fault) for fault in _planned_faults(history)}


def _planned_faults(history: History) -> list[PlannedFault]:
    return msgspec.convert(history.header.plan.get("faults", []), list[PlannedFault])


def _own_needs(fault: BaseFault) -> list[str]:
    """The faults that a reactive fault starts are named by themselves."""
    return list(fault.capabilities()) if isinstance(fault, ReactiveFault) else fault.needs()


def run_record(history: History, verdict: Verdict) -> dict[str, Any]:
    """Return what `--json` says about every run."""
    header = history.header
    return {
        "campaign": header.campaign,
        "seed": header.seed,
        "backend": header.backend,
        "subject": header.subject and header.subject.name,
        "nodes": len(header.nodes),
        "operations": _operations(history),
        "faults": faults_of(history, verdict),
        "anomalies": failing_anomalies(verdict),
        **({"exceptions": raised} if (raised := exceptions_of(history)) else {}),
        **msgspec.structs.asdict(verdict),
    }


def summary_lines(history: History, verdict: Verdict) -> list[str]:
    """Return the summary.  Unless the verdict is valid, the valid checkers have no figures.

    Each checker has a line that begins with its validity and its name.
    docs/reference/commands.md promises that to scripts.
    """
    lines = [f"verdict: {verdict.validity}{reservation(verdict)}", *tested_lines(history, verdict)]
    if expected := history.header.plan.get("expect", {}).get("anomalies"):
        lines.append(f"  the campaign expects: {', '.join(expected)}")
    lines += _scope(history, verdict)
    raised = [f"  {line}" for line in exception_lines(history)]
    about_left_out_checkers = {remark.note for remark in verdict.remarks if remark.checker}
    notes = [note for note in verdict.notes if note not in about_left_out_checkers]
    if verdict.validity == "valid":
        lines += [f"  note: {clip(note, MESSAGE_SHOWN)}" for note in notes]
        for result in verdict.results:
            lines += [_head(result, measured(result)), *_notes(result.notes, _INDENT, max(1, len(result.remarks)))]
        return [*lines, *raised]
    lines += _second_run(history)
    lines += _notes(notes, "  ", NOTES_SHOWN)
    lines += [_head(result, "found nothing") for result in verdict.results if result.validity == "valid"]
    return [*lines, *_unknown(verdict), *_invalid(verdict, history.header), *raised, *remedy_lines(verdict)]


def _second_run(history: History) -> list[str]:
    """Return a line on whether a failure has repeated exactly.  If it had to and did not, `exposure` says so."""
    last = history.events[-1] if history.events else None
    if not isinstance(last, NodeEvent) or last.name != "repeated":
        return []
    difference = clip(str(last.data.get("difference", "")), MESSAGE_SHOWN)
    if not difference:
        return ["  deterministic: yes, a second run had the same trace"]
    if last.data.get("may_differ"):
        return [f"  deterministic: no, so a replay may differ; the traces differ {difference}"]
    return []


def _scope(history: History, verdict: Verdict) -> list[str]:
    """Return one line if checkers were left out, or if the campaign was fitted to the subject and the backend."""
    left_out, changes = sorted(history.header.left_out), len(history.header.plan.get("fitted", ()))
    parts = [f"the campaign was fitted to this subject and backend in {counted(changes, 'way')}"] if changes else []
    if left_out:
        total = len(verdict.results) + len(left_out)
        verb = "does" if len(left_out) == 1 else "do"
        parts.append(f"{len(left_out)} of {total} checkers {verb} not apply ({', '.join(left_out)})")
    return [f"  scope: {'; '.join(parts)}{SEE_VERBOSE}"] if parts else []


def tested_lines(history: History, verdict: Verdict | None = None) -> list[str]:
    """Return a line about the subject and the load, and one about the faults."""
    header, events = history.header, history.events
    subject = f" of {header.subject.name}" if header.subject else ""
    seconds = (events[-1].t - min(event.t for event in events)) / 1e9 if events else 0
    load = f"{counted(_operations(history), 'operation')} in {duration(seconds)}"
    return [
        f"  tested: {counted(len(header.nodes), 'node')}{subject} on {header.backend}, {load}",
        f"  faults: {_faults(faults_of(history, verdict))}{_standing(header)}",
    ]


def _standing(header: Header) -> str:
    """Return the end of the line about faults.  A poor network is no fault of the plan, but it disturbs the nodes."""
    if "cluster" not in header.plan:
        return ""
    conditions = network_conditions(msgspec.convert(upgraded_plan(header.plan)["cluster"], PlannedCluster))
    return f", besides the standing {'; '.join(conditions)}" if conditions else ""


def _operations(history: History) -> int:
    return sum(isinstance(event, Invoke) and event.by_client for event in history.events)


def _faults(faults: list[FaultSummary]) -> str:
    if not faults:
        return "none"
    effective = [fault for fault in faults if fault.effects > 0 and not fault.only_called]
    text = f"{len(effective)} of {len(faults)} took effect"
    if effective:
        text += f": {_kinds(effective)}"
    if called := dict.fromkeys(fault.only_called for fault in faults if fault.only_called):
        text += f"; only called: {', '.join(called)}"
    if idle := [fault for fault in faults if fault.effects <= 0]:
        text += f"; no effect: {_kinds(idle)}"
    return text


def _kinds(faults: list[FaultSummary]) -> str:
    """Return a text such as "kill (3 times, 200 ms to 2 s), pause (1 s)"."""
    kinds: dict[str, list[FaultSummary]] = {}
    for fault in faults:
        kinds.setdefault(clip(fault.what, 60) if fault.kind == "custom" else fault.kind, []).append(fault)
    texts = []
    for kind, alike in kinds.items():
        lengths = sorted(fault.seconds for fault in alike if fault.seconds)
        span = " to ".join(dict.fromkeys(map(duration, lengths[:1] + lengths[-1:])))
        details = ", ".join(filter(None, [f"{len(alike)} times" if len(alike) > 1 else "", span]))
        texts.append(f"{kind} ({details})" if details else kind)
    return ", ".join(texts)


def _head(result: CheckResult, text: str) -> str:
    return f"  {result.validity:8} {result.checker:13}  {text}".rstrip()


def _notes(notes: Sequence[str], indent: str, limit: int) -> list[str]:
    return [_note(text, indent) for text in _first_notes(notes, limit)]


def _note(text: str, indent: str) -> str:
    return f"{indent}note: {text}"


def _first_notes(notes: Sequence[str], limit: int) -> list[str]:
    texts = [clip(note, MESSAGE_SHOWN) for note in notes[:limit]]
    if len(notes) > limit:
        texts[-1] += f" (and {len(notes) - limit} more)"
    return texts


def _unknown(verdict: Verdict) -> Iterator[str]:
    """Yield each unknown checker with the reasons that are new.  Beside an anomaly, it has at most one."""
    unknown = [result for result in verdict.results if result.validity == "unknown"]
    limit = NOTES_SHOWN if verdict.validity == "unknown" and len(unknown) <= NOTES_SHOWN else 1
    shown: set[str] = set()
    for result in unknown:
        notes = [note for note in result.notes if note not in shown]
        shown.update(notes)
        first, *others = _first_notes(notes, limit) or ["as above" if result.notes else ""]
        yield _head(result, first)
        yield from (_note(text, _INDENT) for text in others)


def _invalid(verdict: Verdict, header: Header) -> Iterator[str]:
    """Yield each invalid checker with its counts, and a few examples that cite different events."""
    first = {
        f"{found.checker}/{anomaly.name}": anomaly for found in verdict.results for anomaly in found.anomalies[::-1]
    }
    names = [name for name in failing_anomalies(verdict) if not is_repeated(verdict, first[name].name)]
    distinct: dict[object, str] = {}
    # A node that never serves again often explains the other anomalies.
    for name in [*targets(names, verdict)[:1], *sorted(names, key=lambda name: not name.startswith("recovery/"))]:
        distinct.setdefault(tuple(first[name].events) or name, name)
    examples = list(distinct.values())[:EXAMPLES_SHOWN]
    for result in verdict.results:
        if result.validity == "invalid":
            counts = count_words(result)
            if LOST in counts and is_repeated(verdict, LOST):
                counts[LOST] = f"the same elements as {LOST_WRITE}"
            yield _head(result, clip(", ".join(counts.values()), MESSAGE_SHOWN))
            for anomaly in (first[name] for name in examples if name.startswith(f"{result.checker}/")):
                yield f"{_INDENT}{anomaly.name}: {clip(anomaly_text(header, anomaly.message), MESSAGE_SHOWN)}"
                if advice := anomaly.data.get("advice"):
                    yield _note(str(advice), _INDENT)
