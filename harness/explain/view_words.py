"""Puts into words what a replay has found where it has stopped: `replay --at`."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Hashable, Iterator, Sequence
from pathlib import Path

from checkers.history import FIRST_LINE, Complete, FaultEvent, History, Invoke
from checkers.words import clip, counted, short
from harness.backends.simulator.view import AFTER_POWER_LOSS, NodeView, View, Waiter
from harness.explain.event_words import EventWords, request
from harness.explain.undone_words import content_words, name_words

THREADS = "threads.txt"
NODES_SHOWN, GROUPS_SHOWN, CHANGES_SHOWN, SOURCES_SHOWN, OPERATIONS_SHOWN = 9, 10, 8, 2, 6
"""On the terminal.  The files have all nodes and all threads."""
NAME_SHOWN = 60


def seconds(time_ns: int) -> str:
    """Return a time as schedules print it, with more digits only if it has them."""
    whole, _, fraction = f"{time_ns / 1e9:.6f}".partition(".")
    return f"{whole}.{fraction.rstrip('0'):0<3} s"


def view_lines(history: History, view: View, at_ns: int, folder: Path) -> list[str]:
    """`history` is that of the run up to the stop."""
    words = EventWords(history)
    lines = [*_faults(words), *_open_operations(history)]
    nodes_with = Counter(like for node in view.nodes for like in set(map(_likeness, node.threads.waiters)))
    for node in view.nodes[:NODES_SHOWN]:
        lines += ["", *_node_lines(node, at_ns, folder / node.folder, nodes_with)]
    if others := view.nodes[NODES_SHOWN:]:
        lines += ["", f"{counted(len(others), 'more node')}: see their folders"]
    notes = [note for node in view.nodes for note in (node.disk.note, *node.threads.notes) if note]
    if notes:
        lines += ["", *(f"note: {note}" for note in list(dict.fromkeys(notes))[:GROUPS_SHOWN])]
    return [words.names.in_text(line) for line in lines]


def _faults(words: EventWords) -> Iterator[str]:
    begun: dict[str, int] = {}
    for line, event in enumerate(words.evidence.events, FIRST_LINE):
        if not isinstance(event, FaultEvent):
            continue
        if event.stage == "injected":
            begun[event.fault] = line
        elif event.stage == "skipped" or (event.stage == "lifted" and event.fault not in words.lasting):
            begun.pop(event.fault, None)
    yield "faults in force:" if begun else "faults in force: none"
    for fault, line in list(begun.items())[-OPERATIONS_SHOWN:]:
        undone = f": {words.undone(fault)}" if words.undone(fault) else ""
        yield f"  since {seconds(words.event(line).t)}  {words.fault(fault)}{undone}"
    if earlier := list(begun)[:-OPERATIONS_SHOWN]:
        yield f"  and {counted(len(earlier), 'earlier fault')}"


def _open_operations(history: History) -> Iterator[str]:
    answered = {event.op for event in history.events if isinstance(event, Complete)}
    waiting = [event for event in history.events if isinstance(event, Invoke) and event.op not in answered]
    yield "operations that wait for their answer:" if waiting else "operations that wait for their answer: none"
    for asked in waiting[:OPERATIONS_SHOWN]:
        what = request(asked.action, asked.object, short(asked.value), asked.level)
        yield f"  since {seconds(asked.t)}  node {asked.node}: {what}"
    if later := waiting[OPERATIONS_SHOWN:]:
        yield f"  and {counted(len(later), 'later operation')}"


def _node_lines(node: NodeView, at_ns: int, folder: Path, nodes_with: Counter[Hashable]) -> Iterator[str]:
    yield f"{'the twin of ' if node.is_twin else ''}node {node.node} is {node.state}"
    undone = node.disk.undone
    if undone:
        changes = [*map(name_words, undone.names), *map(content_words, undone.files)]
        yield "  a power loss now would undo"
        yield from (f"    {change}" for change in changes[:CHANGES_SHOWN])
        if more := changes[CHANGES_SHOWN:]:
            yield f"    and {counted(len(more), 'more change')}; `diff -r` of the two copies shows all"
    elif AFTER_POWER_LOSS in node.disk.copies:
        yield "  a power loss now would undo nothing"
    groups = _groups(node.threads.waiters, nodes_with)
    for group in groups[:GROUPS_SHOWN]:
        yield from _group_lines(group, at_ns)
    if others := [waiter for group in groups[GROUPS_SHOWN:] for waiter in group]:
        yield f"  and {len(others):,} more: {folder / THREADS}"


def _likeness(waiter: Waiter) -> Hashable:
    """It is equal for those that wait alike.  The name of a thread of which we know nothing else does not count."""
    is_telling = waiter.place or waiter.on or waiter.is_unusual or waiter.kind != "thread"
    name = re.sub(r"\d+", "", waiter.name) if is_telling else ""
    return waiter.kind, name, waiter.doing, waiter.place


def _groups(waiters: Sequence[Waiter], nodes_with: Counter[Hashable]) -> list[list[Waiter]]:
    """First come the unusual waits, then those that few other nodes have, and last those of which we know least."""
    groups: dict[Hashable, list[Waiter]] = {}
    for waiter in waiters:
        groups.setdefault(_likeness(waiter), []).append(waiter)

    def rank(group: list[Waiter]) -> tuple[bool, bool, int, bool]:
        first = group[0]
        return not first.is_unusual, not (first.on or first.place), nodes_with[_likeness(first)], not first.on

    return sorted(groups.values(), key=rank)


def _group_lines(group: list[Waiter], at_ns: int) -> Iterator[str]:
    first = group[0]
    names = list(dict.fromkeys(waiter.name for waiter in group))
    who = first.kind if len(group) == 1 else counted(len(group), first.kind)
    if first.name:
        who += f"{' such as' if names[1:] else ''} {clip(first.name, NAME_SHOWN)}"
    ends = sorted({at_ns + waiter.left_ns for waiter in group if waiter.left_ns is not None})
    until = f", {'the first ' if names[1:] or ends[1:] else ''}until {seconds(ends[0])}" if ends else ""
    yield f"  {who}: {first.doing}{until}{_where(first)}"
    sources = list(dict.fromkeys(source for waiter in group for source in waiter.on))
    if more := sources[SOURCES_SHOWN:]:
        sources[SOURCES_SHOWN:] = [f"and {len(more):,} more"]
    if sources:
        yield f"      on {'; '.join(sources)}"


def _where(waiter: Waiter) -> str:
    return f", at {waiter.place}" if waiter.place else ""


def threads_text(node: NodeView, at_ns: int) -> str:
    """Return the content of THREADS: each thread with all that it waits for, and then the stacks."""
    lines = [f"node {node.node} is {node.state} at {seconds(at_ns)}", ""]
    for waiter in node.threads.waiters:
        who = " ".join(filter(None, [waiter.kind, str(waiter.id or ""), waiter.name]))
        until = "" if waiter.left_ns is None else f", until {seconds(at_ns + waiter.left_ns)}"
        lines.append(f"{who}: {waiter.doing}{until}{_where(waiter)}")
        lines += [f"    on {source}" for source in waiter.on]
        if waiter.futex:
            lines.append(f"    on the futex at {waiter.futex:#x}")
    return "\n".join([*lines, "", *node.threads.notes, node.threads.stacks, ""])
