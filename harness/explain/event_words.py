"""Says in words what each event of a history is, for people who have not read the code."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable
from itertools import permutations, product
from typing import Any

import msgspec

from checkers.client_errors import TIME_OUT
from checkers.evidence.emptied_files import FILES_EMPTIED
from checkers.evidence.evidence import Evidence
from checkers.evidence.failed_syncs import NEVER_WRITTEN, NeverWritten
from checkers.evidence.liars_writes import SIGNED
from checkers.evidence.operations import Operation
from checkers.exposure.lies import BELIEVED, HOOK_FAILED, HOOK_UNCONFIRMED, LIED
from checkers.exposure.warm_up import WARM_UP
from checkers.history import (
    FIRST_LINE,
    MORE_TIME,
    QUIET,
    Element,
    Event,
    FaultEvent,
    Header,
    History,
    NodeEvent,
    Phase,
)
from checkers.names import names_for
from checkers.queue.job_effects import EFFECTS, SUBMIT, are_effects, queues_of
from checkers.service.commands import exit_words, templates_of
from checkers.service.downtime import RESTART_TOOK
from checkers.service.lasting_refusals import CONTROL
from checkers.service.requests import LOAD_WAITED, MORE_LOAD
from checkers.service.waits import STOOD_STILL
from checkers.types import TYPES
from checkers.values.decisions import DECIDED, FAILED, MISSING
from checkers.words import clip, counted, duration, nodes, short
from faults.kinds.http_error import hit_words
from faults.middlebox.http_choice import HIT
from harness.backends.undone import UNDONE, Undone
from harness.explain.ending_words import ENDING_WORDS
from harness.explain.maelstrom_words import words_of_run
from harness.explain.scenes import tells_a_scene
from harness.explain.undone_words import in_brief, never_written_words, on_nodes, undone_by_fault
from harness.explain.values import effects_words, set_of, set_words, value_words
from harness.plan.plan import WOKE_LATE

LINKS_WIDTH = 100
DECISIONS_SHOWN = 3
ELEMENTS_SHOWN = 8
ID_SHOWN = 8
"""Digits of a hash that tell commits apart."""
COMMIT_ID_BYTES = 32
"""The length of a commit's id, with which the statement of a vote ends."""
_NO_VALUE = (short(None), "")
_EFFECTS = {
    "dropped": ("frame", "dropped"),
    "delayed": ("frame", "delayed"),
    "late": ("frame", "delivered late"),
    "throttled": ("frame", "throttled"),
    "duplicated": ("frame", "duplicated"),
    "reordered": ("frame", "reordered"),
    "corrupted": ("frame", "corrupted"),
    "altered": ("frame", "altered"),
    "replayed": ("frame", "replayed"),
    "lied": ("message", "falsified"),
    "deferred": ("step", "delayed"),
    "threads": ("thread", "stopped"),
    "syncs": ("sync", "delayed"),
    "records_lost": ("record", "lost from the disk"),
}
_ABOUT_PEERS = {
    "proven": "has a proof of a fork by",
    "suspected": "stops talking to",
    "cleared": "talks again to",
}
_PHASES = {
    "load": "the clients begin",
    "heal": "the clients stop, and all faults are lifted",
    "quiesce": "the harness waits up to {deadline:.2f} s for the nodes to recover and agree",
    "final": "every node is read for the last time",
    "done": "the run ends",
}
_REQUESTS = {
    "add": "add {value} to {object}",
    "remove": "remove {value} from {object}",
    "write": "write {value} to {object}",
    "increment": "increment {object} by {value}",
    "decrement": "decrement {object} by {value}",
    "enable": "enable {object}",
    "disable": "disable {object}",
    "update": "update {object} by {value}",
    "read": "read {object}",
    "effects": "list the effects of {object}",
    "digest": "hash its state",
    "certificate": "get the certificate of commit {value}",
}


def request(action: str, object: str, value: str, level: str = "local") -> str:
    """Return what a client asks for, such as "add 1 to numbers"."""
    template = _REQUESTS.get(action, "")
    if not template or (value not in _NO_VALUE and "{value}" not in template):  # an action of a user's workload
        return " ".join([action, *([value] if value not in _NO_VALUE else []), *(["on", object] if object else [])])
    said = template.format(value=value, object=object)
    return said if level == "local" else f"{said} ({level})"


def lasting_skews(header: Header) -> set[str]:
    """Return the ids of the skews that leave a clock wrong after their end."""
    return {fault["id"] for fault in header.plan.get("faults", []) if fault["fault"].get("mode") == "step"}


class EventWords:
    """Puts the events of one history into words.  An event is given by its line in history.jsonl."""

    def __init__(self, history: History) -> None:
        self.evidence = Evidence(history)
        self.names = names_for(history)
        self.maelstrom = words_of_run(history.header)
        self.operations: dict[int, Operation] = {}
        """Each operation by the line of its request and by the line of its answer."""
        for one in (*self.evidence.operations, *self.evidence.unfinished, *self.evidence.recovery):
            self.operations[one.invoked_at] = self.operations[one.completed_at] = one
        self._faults = {one.id: one for one in self.evidence.header.faults}
        self.lasting = lasting_skews(history.header)
        self._crdts = {entry.name for entry in history.header.objects if entry.type in TYPES}
        self._job_queues = {entry.name for entry in queues_of(history.header)}
        self._templates = templates_of(self.evidence)
        self._agents = {one.agent: one.index for one in history.header.nodes}
        self._reads = {op.invoke.op: op.complete.value for op in self.operations.values() if op.action == "read"}
        self.begin_ns = next((one.t for _, one in self.evidence.phases if one.phase == "load"), 0)
        self._undone = undone_by_fault(self.evidence)

    def event(self, line: int) -> Event:
        """Return the event in line `line` of history.jsonl."""
        return self.evidence.events[line - FIRST_LINE]

    def seconds(self, line: int) -> float:
        """Return the time of an event, in seconds since the start of the load."""
        event = self.event(line)
        if isinstance(event, NodeEvent) and event.name in ("log", "exception"):  # these are recorded late
            offset = next((told.event.monotonic - told.t for told in self.evidence.told("clock")), 0)
            return (event.monotonic - offset - self.begin_ns) / 1e9
        return (event.t - self.begin_ns) / 1e9

    def say(self, line: int, about: Element | None = None) -> str:
        """Return a sentence about the event in `line`.  For an answer, the sentence also has the request.

        If a read has shown a long set, the sentence has only its size, and whether `about` is in it.
        """
        return self.names.in_text(self._sentence(line, about))

    def _sentence(self, line: int, about: Element | None) -> str:
        event = self.event(line)
        if isinstance(event, Phase):
            said = _PHASES[event.phase].format(deadline=self.evidence.header.deadline.total_ns / 1e9)
            note = event.note.partition(";")[0]
            return f"{said}: {note}" if note else said
        if isinstance(event, FaultEvent):
            return self._fault(event)
        if isinstance(event, NodeEvent):
            return f"{self.names.numbered(event.node)} {self._node(event)}"
        operation = self.operations[line]
        asked = operation.invoke
        value = asked.value[:ID_SHOWN] if asked.action == "certificate" else short(asked.value)
        node = self.names.numbered(asked.node)
        if self.maelstrom:
            said = f"{node}: {self.maelstrom.request(asked.action, asked.object, asked.value, value)}"
        else:
            said = f"{node}: {request(asked.action, asked.object, value, asked.level)}"
        if line == operation.invoked_at != operation.completed_at:
            return f"{said}: invoked; the answer is in line {operation.completed_at}"
        return f"{said}: {self.answer(operation, about)}"

    def answer(self, one: Operation, about: Element | None = None) -> str:
        """Return the outcome of an operation, with its result."""
        answer = one.complete
        if not one.ok and answer.error == TIME_OUT:  # such a read has the outcome "fail", although nobody refused it
            return f"no answer within {duration((one.end_ns - one.start_ns) / 1e9)}"
        if not one.ok:
            said = "refused" if answer.outcome == "fail" else "no answer"
            return f"{said} ({clip(answer.error, 100)})" if answer.error else said
        if one.object in self._templates:
            return exit_words(one)
        if one.action == SUBMIT and one.object in self._job_queues:
            return "accepted"
        if one.action == EFFECTS and about is not None and are_effects(one.result):
            return effects_words(one.result, about)
        if one.action not in ("digest", "certificate") and one.object not in self._crdts:
            return "done" if one.writes and one.result in (None, one.value) else value_words(one.result)
        if one.writes:
            return "done" + (f", as commit {answer.commit[:ID_SHOWN]}" if answer.commit else "")
        if one.invoke.action == "digest":
            return f"commits {answer.value['root'][:ID_SHOWN]}, values {answer.value['digest'][:ID_SHOWN]}"
        if one.invoke.action == "certificate":
            return "it has none" if answer.certificate is None else f"{len(answer.certificate['votes'])} votes"
        if one.invoke.object not in self.evidence.objects("elements"):
            return value_words(answer.value)
        return set_words(set_of(answer.value, self._reads.get), about, elements_max=ELEMENTS_SHOWN)

    def fault(self, id: str) -> str:
        """Return a fault in words, with its links."""
        entry = self._faults[id]
        return with_links(entry.what or entry.fault, () if entry.intermittent else entry.links)

    def undone(self, id: str) -> str:
        """Return which writes and changes of names a power loss has undone; empty for any other fault."""
        return on_nodes(self._undone.get(id, {}))

    def _fault(self, event: FaultEvent) -> str:
        if tells_a_scene(event):
            return event.note
        stage = {"injected": "BEGINS", "observed": "is seen to act", "lifted": "ENDS", "skipped": "was not possible"}
        effects = {said: event.evidence.get(name) for name, said in _EFFECTS.items()}
        if event.fault in self._undone:  # its beginning names what is lost
            del effects[_EFFECTS["records_lost"]]
        nouns = {"frame": "message"} if self.maelstrom else {}
        counts = ", ".join(
            f"{counted(count, nouns.get(noun, noun))} {verb}"
            for (noun, verb), count in effects.items()
            if count and isinstance(count, int)
        )
        hits = event.evidence.get("bites")
        if not counts and hits and isinstance(hits, int) and hits != event.evidence.get("of"):  # more than its nodes
            counts = f"it took effect {counted(hits, 'time')}"
        if event.stage == "lifted" and event.fault in self.lasting:
            counts = "the clock stays wrong"
        sentence = f"fault {self.fault(event.fault)} {stage[event.stage]}{f' ({counts})' if counts else ''}"
        if event.stage == "injected" and event.fault in self._undone:
            sentence += f": {self.undone(event.fault)}"
        return sentence

    def _node(self, event: NodeEvent) -> str:
        try:
            return self._told(event.name, event.data)
        except (KeyError, TypeError, ValueError):  # the data comes from a node under test
            numbers = ", ".join(f"{name} {value}" for name, value in event.data.items() if isinstance(value, int))
            return f"reports {event.name}" + (f" ({clip(numbers, 80)})" if numbers else "")

    def _told(self, name: str, data: dict[str, Any]) -> str:
        if name in ENDING_WORDS:
            return ENDING_WORDS[name](data)
        if name == "started":
            return f"starts with {data['held']} commits on its disk" if "held" in data else "starts"
        if name == "excused":
            return f"need not run or recover: {clip(data['why'], 400)}"
        if name == "expected":
            return f"must run and recover: {clip(data['why'], 400)}"
        if name == QUIET:
            return f"has had no request for {data['for_ns'] / 1e9:g} s, like all nodes"
        if name == WOKE_LATE:
            return "lets its event loop wake late for the first time"
        if name == FILES_EMPTIED:
            return f"loses the unsynced content of {clip(', '.join(data['paths']), 160)}"
        if name == NEVER_WRITTEN:
            return never_written_words(msgspec.convert(data, NeverWritten))
        if name == UNDONE:
            return f"loses its power, which undoes {in_brief(msgspec.convert(data, Undone))}"
        if name == MORE_TIME:
            return "gets a further deadline, as all nodes do, because other programs have filled the machine"
        if name == "starved":
            cause = "; the run alone needs them all" if data.get("own") else ""
            busy = duration(data["for_ns"] / 1e9)
            return f"may be late: the harness saw no idle CPU on its machine for {busy}{cause}"
        if name == MORE_LOAD:
            return "gets more load, as all nodes do: a budget is missed so far, but chance can explain that"
        if name == CONTROL:
            return "is compared with a control run, which has the same load and no faults"
        if name == RESTART_TOOK:
            return f"is back, {duration(data['for_ns'] / 1e9)} after its restart began"
        if name == WARM_UP:
            shown = "no write" if data["waiting"] else "a first write"
            return f"has shown {shown} in the {duration(data['for_ns'] / 1e9)} before the load"
        if name == LOAD_WAITED:
            return f"gets load again, as all nodes do: it waited {duration(data['for_ns'] / 1e9)} for a restart"
        if name == STOOD_STILL:
            return f"may seem late: the harness itself stood still for {duration(data['for_ns'] / 1e9)}"
        if name == HIT:
            return hit_words(data["gets"], data["route"], data["server"])
        if name == LIED:
            return f"{data['verb']} node {data['peer']} {data['rest']}"
        if name == BELIEVED:
            return f"hears node {data['by']} repeat its lie"
        if name == SIGNED:
            return f"signs in its own name: {clip(', '.join(map(str, data['values'])), 160)}"
        if name in (HOOK_FAILED, HOOK_UNCONFIRMED):
            return f"has an error in a hook: {clip(data['error'], 400)}"
        if name == "storm":
            return f"is in a storm of {data['of']}, which ends the run"
        if name == "invariant-failed":
            return f"breaks the invariant {data['invariant']} in step {data['step']}: {clip(data['message'], 160)}"
        if name == DECIDED:
            return _decided(data["decisions"])
        if name in (FAILED, MISSING):
            return f"does not show its decisions: {clip(data['error'], 160)}"
        if name == "sdk-assertion":
            return f'asserts "{clip(data["message"], 160)}": {data["outcome"]}'
        if name == "log":
            return f"logs: {clip(str(data['text']), 160)}"
        if name == "state":
            return f"is {data['to']}: it reaches {data['reachable']} nodes, and a quorum has {data['quorum']}"
        if name == "committed":
            operations = [(one, TYPES[one["type"]].asked(one)) for one in data["operations"]]
            writes = [request(one["action"], one["object"], short(value)) for one, value in operations]
            return f"signs commit {data['id'][:ID_SHOWN]}: {', '.join(writes)}"
        if name == "accepted":
            ids = [one[:ID_SHOWN] for one in data["ids"]]
            more = f" and {len(ids) - ELEMENTS_SHOWN} more" if len(ids) > ELEMENTS_SHOWN else ""
            return f"accepts commits {', '.join(ids[:ELEMENTS_SHOWN])}{more}"
        if name == "certified":
            return f"stores a certificate with {len(data['votes'])} votes for commit {data['id'][:ID_SHOWN]}"
        if name == "voted":
            commit = data["statement"][-2 * COMMIT_ID_BYTES :]
            return f"receives the vote of node {self._agents[data['voter']]} for commit {commit[:ID_SHOWN]}"
        if name in _ABOUT_PEERS:
            return f"{_ABOUT_PEERS[name]} node {self._agents[data['agent']]}"
        return f"{name}: {data['error']}"  # crashed, broke-contract


def _decided(decisions: list[list[Any]]) -> str:
    if len(decisions) <= DECISIONS_SHOWN:
        return "has decided " + ", ".join(f"{short(value)} at height {height}" for height, value in decisions)
    heights = [height for height, _ in decisions]
    return f"has decided {len(heights):,} more heights, from {min(heights)} to {max(heights)}"


def with_links(what: str, links: Collection[tuple[int, int]]) -> str:
    """Return a fault's words with its links, unless its groups already name exactly these."""
    groups = [list(map(int, group.split(","))) for group in re.findall(r"\[(\d+(?:, \d+)*)\]", what)]
    named = {link for first, second in permutations(groups, 2) for link in product(first, second)}
    return what if named == set(links) else what + between(links)


def between(links: Iterable[tuple[int, int]]) -> str:
    """Return which nodes the links of a fault connect, such as " (between node 0 and nodes 1, 2)"."""
    targets: dict[int, set[int]] = {}
    for source, target in links:
        targets.setdefault(source, set()).add(target)
    if len(targets) > 2 and all(reached == targets.keys() - {source} for source, reached in targets.items()):
        return f" (among {nodes(targets)})"
    groups: dict[frozenset[int], set[int]] = {}
    for source, reached in targets.items():
        groups.setdefault(frozenset(reached), set()).add(source)
    pairs = [(frozenset(group), reached) for reached, group in groups.items()]
    said = []
    for group, others in pairs:
        if (others, group) not in pairs:
            said.append(f"from {nodes(group)} to {nodes(others)}")
        elif min(group) < min(others):
            said.append(f"between {nodes(group)} and {nodes(others)}")
    arrows = [f"{source}→{','.join(map(str, sorted(reached)))}" for source, reached in sorted(targets.items())]
    forms = ("; ".join(said), f"links {' '.join(arrows)}", f"{sum(map(len, targets.values()))} directed links")
    return f" ({next(form for form in forms if len(form) <= LINKS_WIDTH)})" if said else ""
