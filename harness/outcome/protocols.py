"""What a summary says about the protocols that the nodes were seen to use: what was hit, and what was not tested."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import NamedTuple

import msgspec

from checkers.evidence.evidence import Evidence
from checkers.exposure.protocols import DNS, USES
from checkers.names import names_in
from checkers.words import counted
from faults.kinds.http_error import HTTP_ERRORS
from faults.middlebox.http_choice import HIT
from faults.middlebox.protocols import HTTP, HTTP2, PIPELINED, TLS, UNREADABLE, UPGRADED
from harness.subjects.subject import Subject

USES_MAX = 1000
"""Of one protocol."""
EXAMPLES = 3


class _Advice(NamedTuple):
    word: str
    seen: str
    adds: str


_ADVICE = {
    HTTP: _Advice(HTTP_ERRORS.word, "call each other by HTTP", "calls then get 5xx, 429 and bodies that are cut off"),
    DNS: _Advice("dns", "look up names", "lookups then fail or are late, and nodes return with new addresses"),
}
"""For each protocol, the word of `tolerates` that brings its faults."""
_UNREADABLE = {TLS: "TLS", HTTP2: "HTTP/2", UPGRADED: "upgraded connections", UNREADABLE: "unreadable HTTP"}

Use = tuple[str, str]
"""A node, and the route or the host that it has asked for."""


class ProtocolUse(msgspec.Struct, kw_only=True):
    """That of one run, or of many.  All lists are sorted."""

    seen: dict[str, list[Use]] = {}
    """By the protocol."""
    http_hits: list[Use] = []

    def merge(self, other: ProtocolUse) -> None:
        for protocol, uses in other.seen.items():
            self.seen[protocol] = _joined(self.seen.get(protocol, []), uses)
        self.http_hits = _joined(self.http_hits, other.http_hits)

    def findings(self) -> Iterator[tuple[str, str]]:
        """Yield (topic, words)."""
        if self.http_hits:
            spared = {f"{route} of {node}" for node, route in set(self.seen.get(HTTP, ())) - set(self.http_hits)}
            pairs = counted(len(self.http_hits) + len(spared), "pair")
            words = f"{len(self.http_hits)} of {pairs} of caller and route"
            yield "HTTP errors hit", f"{words}; not {_examples(spared)}" if spared else words
        if unreadable := [name for protocol, name in _UNREADABLE.items() if protocol in self.seen]:
            words = f"{' and '.join(unreadable)} between the nodes"
            if TLS in self.seen:
                words += "; switch TLS off for the test, if you can"
            yield "not tested with HTTP errors", words
        if PIPELINED in self.seen:
            yield "not tested with HTTP errors before the server acts", "requests behind others in a pipeline"

    def advice(self, subject: Subject) -> Iterator[str]:
        """Yield what each word of `tolerates` would add that the file lacks, if its faults have something to hit."""
        if subject.file is None:
            return
        for protocol, (word, seen, adds) in _ADVICE.items():
            names = {name for _, name in self.seen.get(protocol, ())}
            if names and word not in subject.tolerates:
                yield f'its nodes {seen} ({_examples(names)}); add "{word}" to tolerates in {subject.file.name}: {adds}'
        word, seen, adds = _ADVICE[DNS]
        if DNS not in self.seen and word not in subject.tolerates and _may_look_up_unseen(subject):
            yield f'if its nodes {seen}, add "{word}" to tolerates in {subject.file.name}: {adds}'


def _may_look_up_unseen(subject: Subject) -> bool:
    """Servers find each other in /etc/hosts, which no run can watch.  Those with several roles often use names."""
    return len(subject.layout) > 1 and not subject.simulated().kind.in_python


def protocol_use_of(evidence: Evidence, *, has_verdict: bool) -> ProtocolUse:
    """The hits of a run without a verdict have tested nothing."""
    use = ProtocolUse()
    # A node without sockets can tell events of any name.
    events = [event for event in evidence.told(USES) if event.data.keys() >= {"protocol", "names"}]
    if not events:
        return use
    node_names = names_in(evidence.header)
    for event in events:
        uses = [(node_names.of(event.node), name) for name in event.data["names"]]
        use.merge(ProtocolUse(seen={event.data["protocol"]: uses}))
    if has_verdict:
        use.http_hits = _joined([], [(node_names.of(hit.node), hit.data["route"]) for hit in evidence.told(HIT)])
    return use


def _joined(first: list[Use], second: list[Use]) -> list[Use]:
    return sorted({*first, *second})[:USES_MAX]


def _examples(names: Collection[str]) -> str:
    shown = ", ".join(sorted(names)[:EXAMPLES])
    return f"{shown} and {len(names) - EXAMPLES} more" if len(names) > EXAMPLES else shown
