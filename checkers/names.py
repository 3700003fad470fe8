"""Says "redis" in place of "node 2", if the nodes of a run have names.

Plans, events and an anomaly's `data` have only numbers, and all our sentences are written with numbers.  A finished
sentence passes through `NodeNames.in_text`, which knows our few ways to mention nodes:

    node 2      nodes 1, 2      nodes 0-9, 12      nodes [1, 2]      groups [0, 1] | [2]      links 0→1,2 1→0

A user's text in such a sentence stays as it is.  Values stand in quotes, so nothing in quotes changes.  Errors and log
lines have no quotes, but the history has them.  So a mention also stays if the history has it with the same neighbours.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import islice

import msgspec
from msgspec.structs import replace

from checkers.history import Complete, Header, History, NodeEvent
from checkers.verdict import (
    CheckResult,
    Remark,
    Verdict,
)

NEIGHBOURS = 8
"""So many characters on each side of a mention tell a user's text from ours."""
EXCERPTS_MAX = 1000

_RANGE = r"\d{1,6}(?:-\d{1,6})?(?!\w|\.\d| m?s\b)"
_LIST = rf"{_RANGE}(?:, {_RANGE})*"
_QUOTED = r"""(?<!\w)'(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*\""""
_NODES = rf"(?<![\w-])(?:core )?nodes? (?:\[(?P<bracketed>{_LIST})\]|(?P<listed>{_LIST}))"
# Groups "of a role" and groups "counted from the leader" have other numbers than those of the nodes.
_GROUPS = rf"\b(?P<groups>groups \[{_LIST}\](?: \| \[{_LIST}\])*)(?! \| | of |, counted| at the leader)"
_ARROWS = r"\b(?P<arrows>links(?: \d{1,6}→\d{1,6}(?:,\d{1,6})*)+)"
_MENTION = re.compile(f"{_NODES}|{_GROUPS}|{_ARROWS}")
_QUOTED_OR_MENTION = re.compile(f"(?P<quoted>{_QUOTED})|{_MENTION.pattern}")


class NodeNames:
    """The names by node number; none if the nodes have only numbers.  `verbatim` has the texts that must not change.

    Nodes without names may have `roles`.  Sentences keep their numbers, but the head of a column or a row has both.
    """

    def __init__(
        self, names: Sequence[str] = (), verbatim: Iterable[str] = (), *, roles: Mapping[int, str] | None = None
    ) -> None:
        self._names = names
        self._roles = {} if names or roles is None else roles
        self._excerpts: set[tuple[str, int]] = set()
        for excerpt in _excerpts(verbatim) if names else ():
            if len(self._excerpts) < EXCERPTS_MAX:
                self._excerpts.add(excerpt)

    def __bool__(self) -> bool:
        return bool(self._names)

    def of(self, node: int) -> str:
        """Return the head of a node's column or row: "redis", "node 2 (worker)" or "node 2"."""
        return self._names[node] if node < len(self._names) else self.numbered(node)

    def numbered(self, node: int) -> str:
        """Return that head for a sentence that `in_text` gets later."""
        return f"node {node} ({self._roles[node]})" if node in self._roles else f"node {node}"

    def in_table(self, node: int) -> str:
        """Return that head for a column that has only nodes: "redis", "2 (worker)" or "2"."""
        return self.of(node).removeprefix("node ")

    def in_text(self, text: str) -> str:
        """Return one of our sentences with the names of the nodes that it mentions."""
        return _QUOTED_OR_MENTION.sub(self._named, text) if self._names else text

    def in_error(self, message: str) -> str:
        """Return an error with names.  What follows its first colon is a program's own text."""
        ours, colon, theirs = message.partition(": ")
        return self.in_text(ours) + colon + theirs

    def in_verdict(self, verdict: Verdict) -> Verdict:
        if not self._names:
            return verdict
        results = [self._in_result(found) for found in verdict.results]
        notes, remarks = map(self.in_text, verdict.notes), map(self._in_remark, verdict.remarks)
        return replace(verdict, results=results, notes=[*notes], remarks=[*remarks])

    def _in_result(self, found: CheckResult) -> CheckResult:
        if ":" in found.checker:  # a user has written its sentences
            return found
        anomalies = [replace(anomaly, message=self.in_text(anomaly.message)) for anomaly in found.anomalies]
        notes, remarks = map(self.in_text, found.notes), map(self._in_remark, found.remarks)
        return replace(found, anomalies=anomalies, notes=[*notes], remarks=[*remarks])

    def _in_remark(self, remark: Remark) -> Remark:
        return replace(remark, note=self.in_text(remark.note), reason=self.in_text(remark.reason))

    def _named(self, mention: re.Match[str]) -> str:
        if mention["quoted"] or self._is_verbatim(mention):
            return mention[0]
        numbers = re.findall(r"\d+", mention[0])
        if max(map(int, numbers)) >= len(self._names):
            return mention[0]
        if mention["groups"] or mention["arrows"]:
            return re.sub(r"\d+", lambda number: self._names[int(number[0])], mention[0])
        return ", ".join(self._names[node] for node in _expanded(mention["bracketed"] or mention["listed"]))

    def _is_verbatim(self, mention: re.Match[str]) -> bool:
        at = mention.start()
        return any(at >= lead and mention.string.startswith(excerpt, at - lead) for excerpt, lead in self._excerpts)


NO_NAMES = NodeNames()


def names_in(header: Header, verbatim: Iterable[str] = ()) -> NodeNames:
    names = [node.name for node in header.nodes if isinstance(node.name, str)]
    try:
        roles = msgspec.convert(header.plan.get("roles", ()), list[_Role])
    except msgspec.ValidationError:  # a history is judged even if the plan in it is damaged
        roles = []
    return NodeNames(names, verbatim, roles=roles_by_node((role.name, role.nodes) for role in roles))


class _Role(msgspec.Struct):
    name: str
    nodes: list[int]


def roles_by_node(roles: Iterable[tuple[str, Sequence[int]]]) -> dict[int, str]:
    """`roles` has each role's name and nodes.  The only role of a cluster tells nothing, so it is left out."""
    by_node = {node: name for name, nodes in roles for node in nodes}
    return by_node if len(set(by_node.values())) > 1 else {}


def names_for(history: History) -> NodeNames:
    """Return the names for sentences that may repeat what the nodes and their clients have said."""
    return names_in(history.header, _said_by_nodes(history))


def _said_by_nodes(history: History) -> Iterator[str]:
    for event in history.events:
        if isinstance(event, Complete) and event.error:
            yield event.error
        elif isinstance(event, NodeEvent):
            yield from (text for text in event.data.values() if isinstance(text, str))


def _excerpts(texts: Iterable[str]) -> Iterator[tuple[str, int]]:
    """Yield each mention with its neighbours, and the number of characters before it."""
    for text in texts:
        for mention in islice(_MENTION.finditer(text), EXCERPTS_MAX):
            lead = min(NEIGHBOURS, mention.start())
            yield text[mention.start() - lead : mention.end() + NEIGHBOURS], lead


def _expanded(listed: str) -> Iterator[int]:
    for part in listed.split(", "):
        first, _, last = part.partition("-")
        yield from range(int(first), int(last or first) + 1)
