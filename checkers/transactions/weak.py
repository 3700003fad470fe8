"""Decides read atomic and causal consistency, completely.

Theory of operation.  The definitions are those of Biswas and Enea (OOPSLA 2019).  A history is allowed if one total
order of the commits puts each cause before its effects, and no read misses a write that its transaction must know:
- a register shows the last of the writes that the reader must know, or a later one;
- a list shows all appends that the reader must know, in the order of the commits.
Under read atomic, a transaction must know its own session and the writers that it reads from.  Under causal, it must
also know all that those must know.  One order holds for all readers, so this is causal consistency with convergence.

What a transaction must know does not depend on the order.  So the misses can be listed first.  A miss is a violation
at once if the read is of a list, or of the initial value.  Otherwise it demands that the missed writer commits before
the one that was read.  The history is allowed if these demands and the causes make no cycle (AWDIT, arXiv 2504.06975).

Most misses are of writes that are long overwritten, and listing them all is slow.  `Causes` has ranked the commits, and
a cycle needs an edge that leads back in rank.  So the causal rule first finds only the misses that lead back.  Each
cycle stays within a span of ranks that such edges cover without a gap.  Only there are the other misses needed.
A very stale read makes a wide span, with very many of them.  But it seldom needs them for its cycle.  So in a wide span
the search tries first without them, then with those that lead NEAR, and only then with all.

Cannot see: the reads of a transaction without an answer.  Real time counts only for final reads.  Of overlapping
transactions of one process, the causal rule takes only the last as a cause of the next.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Collection, Iterator
from itertools import chain
from typing import Any

from checkers.transactions.causal_past import Question, known_writers
from checkers.transactions.causes import Causes, Miss
from checkers.transactions.models import CAUSAL_RULE, READ_ATOMIC_RULE, SESSIONLESS_RULE
from checkers.transactions.observations import Observations, ObservedKey, Version
from checkers.transactions.scan import Scan
from checkers.transactions.violations import Violations
from checkers.verdict import Anomaly

MISSES_MAX = 1000
"""Of the misses that are violations at once, so many compete for the shortest explanation."""
MANY_SOURCES = 100
NEAR = 2000
"""A distance in ranks."""


def apply_rules(
    scan: Scan, observations: Observations, rules: Collection[str], *, final_reads: bool, explain: bool
) -> set[str]:
    """Return the rules that the history breaks.  With `explain`, the anomalies join the scan's examples.

    With `final_reads`, the scan's final reads must also know each write that was acknowledged before them.
    """
    found_before = set(scan.examples)
    for name, reader, key, value, problem, writers in observations.bad_reads:
        if name not in found_before:
            scan.report_read(name, reader, key, value, problem, *writers)

    broken: set[str] = set()
    for rule in [CAUSAL_RULE] if CAUSAL_RULE in rules else sorted(rules):  # the causal rule implies the two others
        causes = Causes(scan, observations, sessions=rule != SESSIONLESS_RULE)
        violations = _violations(causes, rule, final_reads=final_reads)
        if violations is None:
            continue
        if any(miss.is_final for miss in violations.misses):
            without_final_reads = _violations(causes, rule)
            if without_final_reads is None:
                _report(scan, violations.lost_writes())
                scan.lost_for_good = True
                continue
            violations = without_final_reads

        broken.add(rule)
        if rule == CAUSAL_RULE:
            broken |= _weaker_rules(causes, violations)
        if explain:
            _report(scan, violations.anomalies(breaks_read_atomic=READ_ATOMIC_RULE in broken))
    return broken


def _weaker_rules(causes: Causes, violations: Violations) -> set[str]:
    """Return the other rules that a history breaks, which has these violations of the causal rule."""
    if causes.of_lists and 0 < len(violations.misses) < MISSES_MAX:  # these are all, so no other read needs a look
        causes = causes.only_keys({miss.key.name for miss in violations.misses})
    weaker = {READ_ATOMIC_RULE: causes, SESSIONLESS_RULE: causes.without_sessions()}
    return {rule for rule, of_rule in weaker.items() if _violations(of_rule, rule, thorough=False)}


def _report(scan: Scan, anomalies: list[Anomaly]) -> None:
    found_before = set(scan.examples)
    for anomaly in anomalies:
        if anomaly.name not in found_before:
            scan.counts[anomaly.name] += 1
            scan.examples.setdefault(anomaly.name, []).append(anomaly)


def _violations(causes: Causes, rule: str, *, final_reads: bool = False, thorough: bool = True) -> Violations | None:
    """Unless it is `thorough`, this may overlook a cycle within a span that is wider than NEAR."""
    if not causes.is_acyclic:
        return Violations(causes, [], causes.rank)

    is_transitive = rule != READ_ATOMIC_RULE
    found = known_writers(causes, _about_later_writers(causes)) if is_transitive else _direct_misses(causes)
    misses, violating = [], []
    for miss in chain(_final_misses(causes) if final_reads else (), found):
        if causes.of_lists or not miss.version.shown:
            violating.append(miss)
        else:
            misses.append(miss)
        if len(violating) == MISSES_MAX:
            break
    if violating:
        return Violations(causes, violating, None)

    spans = _spans_that_lead_back(causes, misses)
    if not spans:
        return None
    if not is_transitive:
        return _on_cycles(causes, misses)
    widest = max(last - first for first, last in spans)
    if widest <= NEAR:
        reaches = [widest]
    else:
        reaches = [0, NEAR, widest] if thorough else [0]
    for reach in reaches:
        forward = known_writers(causes, _about_earlier_writers(causes, spans, reach)) if reach else ()
        if violations := _on_cycles(causes, [*misses, *forward]):
            return violations
    return None


def _on_cycles(causes: Causes, misses: list[Miss]) -> Violations | None:
    labels = causes.components([(miss.writer, miss.version.shown[0]) for miss in misses])
    cyclic = [miss for miss in misses if labels[miss.writer] == labels[miss.version.shown[0]]]
    return Violations(causes, cyclic, labels) if cyclic else None


def _final_misses(causes: Causes) -> Iterator[Miss]:
    scan = causes.scan
    for key in causes.keys if scan.final else ():
        for version in key.versions:
            finals = [reader for reader in version.readers if scan.line(reader) in scan.final]
            if not finals:
                continue
            last_to_begin, shown = max(finals, key=scan.past), set(version.shown)
            last_of_process = {scan.process(reader): reader for reader in sorted(finals)}
            for writer in key.written:
                if writer in shown or not scan.ok(writer):
                    continue
                readers = last_to_begin, last_of_process.get(scan.process(writer), last_to_begin)
                if reader := next((reader for reader in readers if scan.ended_before(writer, reader)), None):
                    yield Miss(writer, reader, key, version, is_final=True)


def _direct_misses(causes: Causes) -> Iterator[Miss]:
    """The rule of read atomic."""
    scan = causes.scan
    sources: dict[int, set[int]] = {}  # an intersection of two sets walks only the smaller one
    for key in causes.keys:
        sessions: dict[Any, list[int]] = {}
        for writer in sorted(filter(scan.ok, key.written)):
            sessions.setdefault(scan.process(writer), []).append(writer)
        writers = set(key.written)
        for version in key.versions:
            for reader in version.readers:
                shown = causes.shown[reader]
                if len(shown) > MANY_SOURCES and reader not in sources:
                    sources[reader] = set(shown)
                known = writers.intersection(sources.get(reader, shown))
                own = sessions.get(scan.process(reader), [])
                count = bisect_right(own, causes.earlier[reader])
                if causes.of_lists:
                    known.update(own[:count])
                elif count:
                    known.add(own[count - 1])  # it follows the session's other writes
                known.difference_update(version.shown, [reader])
                if causes.of_lists and known:
                    known = {max(known)}  # one miss is a violation
                for writer in sorted(known):
                    yield Miss(writer, reader, key, version)


def _writer_ranks(causes: Causes, key: ObservedKey) -> list[int]:
    return sorted(map(causes.rank.__getitem__, key.written))


def _about_later_writers(causes: Causes) -> Iterator[Question]:
    """Ask for the misses that are violations at once, or lead back.  A read that is not stale needs no question."""
    rank = causes.rank
    for key in causes.keys:
        ranks = _writer_ranks(causes, key)
        for version in key.versions:
            low = _first_hidden(causes, ranks, version)
            for reader in version.readers:
                if low < rank[reader]:
                    yield Question(rank[reader], key, version, low, rank[reader])


def _first_hidden(causes: Causes, ranks: list[int], version: Version) -> int:
    """Return the lowest rank of a writer that the version neither shows nor follows; or a rank above all."""
    if not version.shown:
        at = 0
    elif not causes.of_lists:
        at = bisect_right(ranks, causes.rank[version.shown[0]])
    else:
        shown = set(version.shown)
        at = len(shown)
        if ranks[at - 1] != causes.rank[version.shown[-1]]:  # the list has a gap
            at = next(place for place, rank in enumerate(ranks) if causes.order[rank] not in shown)
    return ranks[at] if at < len(ranks) else len(causes.order)


def _spans_that_lead_back(causes: Causes, misses: list[Miss]) -> list[tuple[int, int]]:
    """Return the first and the last rank of each span, in ascending order."""
    edges = {(causes.rank[miss.version.shown[0]], causes.rank[miss.writer]) for miss in misses}
    spans: list[tuple[int, int]] = []
    for first, last in sorted(edges):
        if last < first:
            continue
        if spans and first <= spans[-1][1]:
            spans[-1] = spans[-1][0], max(last, spans[-1][1])
        else:
            spans.append((first, last))
    return spans


def _about_earlier_writers(causes: Causes, spans: list[tuple[int, int]], reach: int) -> Iterator[Question]:
    """Ask for the misses that lead forward within one span, by at most `reach` ranks."""
    firsts = [first for first, _ in spans]
    for key in causes.keys:
        ranks = _writer_ranks(causes, key)
        for version in key.versions:
            if not version.shown:
                continue
            high = causes.rank[version.shown[0]]
            first, last = spans[bisect_right(firsts, high) - 1]
            if not first < high <= last:
                continue
            low = ranks[bisect_left(ranks, max(first, high - reach))]
            if low < high:
                yield from (Question(causes.rank[reader], key, version, low, high) for reader in version.readers)
