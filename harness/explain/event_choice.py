"""Chooses the events of a history that are shown for an anomaly."""

from __future__ import annotations

from checkers.evidence.evidence import Evidence
from checkers.history import FIRST_LINE
from faults.middlebox.http_choice import HIT
from harness.explain.event_words import EventWords
from harness.explain.scenes import last_scenes

LINES_SHOWN = 24
"""The most events that are shown for one anomaly.  Only the nearest faults may exceed it."""
FAULTS_SHOWN, STOPS_SHOWN = 7, 3
"""If not all faults fit, the nearest are shown.  First come the kills and stops that follow the first cited event."""
HITS_SHOWN = 6
_TURNS = ("crashed", "excused", "expected", "state", "proven", "suspected", "cleared")
"""The events that change what a node does."""


def around(words: EventWords, cited: list[int]) -> list[int]:
    """Return the lines of the events to show for an anomaly: those in `cited`, and groups of others that still fit."""
    evidence = words.evidence
    operations = {one.completed_at: one.invoke for one in words.operations.values()}
    compared = {operations[line].object for line in cited if line in operations and operations[line].final}
    until = max(cited, default=len(evidence.events) + FIRST_LINE)
    finals = {line for line, one in operations.items() if one.final and one.object in compared}
    finals -= repeated_final_reads(evidence)
    shown = set(cited[:LINES_SHOWN])
    if len(shown.union(finals)) <= LINES_SHOWN:
        shown.update(finals)
    faults = fault_lines(words, cited)
    if len(shown.union(*faults.values())) <= LINES_SHOWN:
        shown.update(*faults.values())
        restarts = _restarts(words, until)
    else:
        shown.update(*(faults[id] for id in _nearest_faults(words, faults, min(cited, default=until))))
        restarts = []  # without its kill, a restart is a riddle
    shown.update(last_scenes(evidence, cited, count=2))
    shown.update(_nearest_hits(words, min(cited, default=until), until)[: max(0, LINES_SHOWN - len(shown))])
    groups = (
        [one.number for one in evidence.told(*_TURNS) if one.number < until] + restarts,
        [number for number, one in evidence.phases if one.phase in ("heal", "quiesce", "final") and number < until],
        [line for line, one in operations.items() if one.by_client and words.operations[line].invoked_at < until],
    )
    for group in groups:
        if len(shown.union(group)) <= LINES_SHOWN:
            shown.update(group)
    return sorted(shown)


def repeated_final_reads(evidence: Evidence) -> set[int]:
    """Return the lines of the long wait's dozens of reads, except the last for each node and object."""
    reads = [op for op in evidence.recovery if op.final]
    last = {(op.node, op.object): op.number for op in reads}
    return {op.number for op in reads}.difference(last.values())


def fault_lines(words: EventWords, cited: list[int]) -> dict[str, list[int]]:
    """Return the lines in which each fault begins and ends, as far as they precede the last line of `cited`."""
    lines: dict[str, list[int]] = {}
    for number, event in words.evidence.faults:
        if event.stage != "observed" and (not cited or number < max(cited)):
            lines.setdefault(event.fault, []).append(number)
    return lines


def _nearest_faults(words: EventWords, faults: dict[str, list[int]], line: int) -> list[str]:
    """Choose the faults that most likely matter to the event in `line`.  A write is lost by a kill that follows it."""
    stopping = {entry.id for entry in words.evidence.header.faults if entry.effects.stops}
    next_stops = [id for id, lines in faults.items() if id in stopping and lines[0] > line][:STOPS_SHOWN]

    def distance(id: str) -> int:
        return max(0, faults[id][0] - line, line - faults[id][-1])

    return list(dict.fromkeys([*next_stops, *sorted(faults, key=distance)]))[:FAULTS_SHOWN]


def _nearest_hits(words: EventWords, line: int, until: int) -> list[int]:
    """Return the lines of the HTTP errors that came closest to the event in `line`."""
    hits = [hit.number for hit in words.evidence.told(HIT) if hit.number < until]
    return sorted(hits, key=lambda hit: abs(hit - line))[:HITS_SHOWN]


def _restarts(words: EventWords, until: int) -> list[int]:
    first: dict[int, int] = {}
    started = [one for one in words.evidence.told("started") if first.setdefault(one.node, one.number) != one.number]
    return [one.number for one in started if one.number < until]


def with_invocations(words: EventWords, lines: list[int]) -> list[int]:
    """Add the invocation of each operation that overlaps a shown event, so that it does not seem to follow it."""
    operations = [words.operations[line] for line in lines if line in words.operations]
    overlapping = (op for op in operations if any(op.invoked_at < line < op.completed_at for line in lines))
    return sorted({*lines, *(op.invoked_at for op in overlapping if not op.final)})
