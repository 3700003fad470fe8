"""Summarizes which protocols the nodes used among themselves, and how much of that traffic the faults reached.

A run records the HTTP calls and DNS lookups of the nodes.  A worker collects them with `protocol_use_of`, and
the search merges the results.  Its summary then says:

- which HTTP routes got injected errors, and which traffic could not get any, for example because of TLS;
- which word the user could add to `tolerates` in the subject file, to enable the faults for an observed protocol.
"""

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
"""The maximum number of uses that are kept for one protocol."""
EXAMPLES_MAX = 3


class _Advice(NamedTuple):
    """The parts of a suggestion: the `word` for `tolerates`, what the nodes were seen to do, and what would change."""

    word: str
    activity: str
    effect: str


_ADVICE = {
    HTTP: _Advice(HTTP_ERRORS.word, "call each other by HTTP", "calls then get 5xx, 429 and bodies that are cut off"),
    DNS: _Advice("dns", "look up names", "lookups then fail or are late, and nodes return with new addresses"),
}
"""The suggestion for each protocol that has faults of its own."""
_UNREADABLE = {TLS: "TLS", HTTP2: "HTTP/2", UPGRADED: "upgraded connections", UNREADABLE: "unreadable HTTP"}
"""The kinds of traffic into which no HTTP error can be injected, with their names in the summary."""

Use = tuple[str, str]
"""A node, and the route or the host name that it requested."""


class ProtocolUse(msgspec.Struct, kw_only=True):
    """The protocol use of one run, or the union over several runs.  All lists are sorted."""

    seen: dict[str, list[Use]] = {}
    """The observed uses of each protocol."""
    http_hits: list[Use] = []
    """The HTTP calls that got an injected error."""

    def merge(self, other: ProtocolUse) -> None:
        for protocol, uses in other.seen.items():
            self.seen[protocol] = _union(self.seen.get(protocol, []), uses)
        self.http_hits = _union(self.http_hits, other.http_hits)

    def findings(self) -> Iterator[tuple[str, str]]:
        """Yield a topic and a text for each line of the summary."""
        if self.http_hits:
            not_hit = {f"{route} of {node}" for node, route in set(self.seen.get(HTTP, ())) - set(self.http_hits)}
            pairs = counted(len(self.http_hits) + len(not_hit), "pair")
            text = f"{len(self.http_hits)} of {pairs} of caller and route"
            yield "HTTP errors hit", f"{text}; not {_examples(not_hit)}" if not_hit else text
        if unreadable := [name for protocol, name in _UNREADABLE.items() if protocol in self.seen]:
            text = f"{' and '.join(unreadable)} between the nodes"
            if TLS in self.seen:
                text += "; switch TLS off for the test, if you can"
            yield "not tested with HTTP errors", text
        if PIPELINED in self.seen:
            yield "not tested with HTTP errors before the server acts", "requests behind others in a pipeline"

    def advice(self, subject: Subject) -> Iterator[str]:
        """Yield a suggestion for each word that `tolerates` lacks, if its faults would have traffic to affect."""
        if subject.file is None:
            return
        for protocol, (word, activity, effect) in _ADVICE.items():
            names = {name for _, name in self.seen.get(protocol, ())}
            if names and word not in subject.tolerates:
                suggestion = f'add "{word}" to tolerates in {subject.file.name}: {effect}'
                yield f"its nodes {activity} ({_examples(names)}); {suggestion}"
        word, activity, effect = _ADVICE[DNS]
        if DNS not in self.seen and word not in subject.tolerates and _may_look_up_unseen(subject):
            yield f'if its nodes {activity}, add "{word}" to tolerates in {subject.file.name}: {effect}'


def _may_look_up_unseen(subject: Subject) -> bool:
    """Return whether the nodes may resolve names without the harness noticing.

    Servers find each other in /etc/hosts, which a run cannot observe.  Systems with several roles often use names.
    """
    return len(subject.layout) > 1 and not subject.simulated().kind.in_python


def protocol_use_of(evidence: Evidence, *, has_verdict: bool) -> ProtocolUse:
    """Return the protocol use of one run.  Without a verdict, its injected errors tested nothing, and are omitted."""
    use = ProtocolUse()
    # A subject's own code can emit an event of the same name, so check the fields.
    events = [event for event in evidence.told(USES) if event.data.keys() >= {"protocol", "names"}]
    if not events:
        return use
    node_names = names_in(evidence.header)
    for event in events:
        uses = [(node_names.of(event.node), name) for name in event.data["names"]]
        use.merge(ProtocolUse(seen={event.data["protocol"]: uses}))
    if has_verdict:
        use.http_hits = _union([], [(node_names.of(hit.node), hit.data["route"]) for hit in evidence.told(HIT)])
    return use


def _union(first: list[Use], second: list[Use]) -> list[Use]:
    return sorted({*first, *second})[:USES_MAX]


def _examples(names: Collection[str]) -> str:
    shown = ", ".join(sorted(names)[:EXAMPLES_MAX])
    return f"{shown} and {len(names) - EXAMPLES_MAX} more" if len(names) > EXAMPLES_MAX else shown
