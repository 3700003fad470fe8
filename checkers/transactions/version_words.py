"""Explains an edge that follows from the inferred order of two versions.

The sentence states the edge, the rule, and in brackets the path that the rule had found.  That path may have inferred
edges of earlier rounds.  Each of those gets a further sentence of the same form.
"""

from __future__ import annotations

from checkers.transactions.cycle_words import order_in_words
from checkers.transactions.graph import NOBODY, PROCESS, REALTIME, RW, WR, WW, Edge
from checkers.transactions.scan import Reason, Scan, show
from checkers.transactions.version_order import Precedence, VersionOrder
from checkers.transactions.windows import Accesses

PATH_EDGES_MAX = 5
FURTHER_SENTENCES_MAX = 3
PROOFS_MAX = 30
"""So many proofs are searched for the transactions that an edge cites."""


def explain_inferred(scan: Scan, accesses: Accesses, order: VersionOrder, edge: Edge) -> Reason:
    """`order` is that of the window in which the edge was inferred."""
    proofs = _proofs(order, order.precedences[edge.about, edge.target])
    sentences: list[str] = []
    for precedence, path in proofs[: 1 + FURTHER_SENTENCES_MAX]:
        older, newer = precedence.older, precedence.newer
        if sentences:
            claim = f"In key {show(older.key)}, {show(older.value)} is older than {show(newer.value)}"
        else:
            claim = _edge_in_words(scan, accesses, edge)
        rule = _rule_in_words(scan, precedence, path)
        sentences.append(f"{claim}, as {rule} ({_path_in_words(scan, accesses, path)})")
    if len(proofs) > len(sentences):
        sentences.append("The other orders of versions follow in the same way")
    witnesses = [txn for _, path in proofs for step in path for txn in (step.source, step.target)]
    witnesses += [precedence.newer.writer for precedence, _ in proofs]
    return Reason(edge.about.key, ". ".join(sentences), witnesses)


def _proofs(order: VersionOrder, first: Precedence) -> list[tuple[Precedence, list[Edge]]]:
    """Return the proof of a precedence, and those of the precedences that it rests on, the nearest first."""
    proofs = []
    needed = [first]
    for precedence in needed:
        path = order.proof(precedence)
        proofs.append((precedence, path))
        for premise in map(order.precedence_of, path):
            if premise and premise not in needed and len(needed) < PROOFS_MAX:
                needed.append(premise)
    return proofs


def _rule_in_words(scan: Scan, precedence: Precedence, path: list[Edge]) -> str:
    older_writer = f"{scan.name(precedence.older.writer)}, the writer of {show(precedence.older.value)}"
    if precedence.reader != NOBODY:
        return f"{scan.name(precedence.reader)} read {show(precedence.newer.value)} and comes after {older_writer}"
    newer_writer = scan.name(precedence.newer.writer)
    if RW in (path[0].kind, path[-1].kind):  # under snapshot isolation, such a path allows that the two overlap
        return f"{newer_writer} cannot come before {older_writer}"
    return f"{newer_writer} comes after {older_writer}"


def _path_in_words(scan: Scan, accesses: Accesses, path: list[Edge]) -> str:
    if len(path) <= PATH_EDGES_MAX:
        return "; ".join(_edge_in_words(scan, accesses, edge) for edge in path)
    first, last = _path_in_words(scan, accesses, path[:2]), _path_in_words(scan, accesses, path[-2:])
    return f"{first}; {len(path) - 4:,} more edges; {last}"


def _edge_in_words(scan: Scan, accesses: Accesses, edge: Edge) -> str:
    if edge.kind in (PROCESS, REALTIME):
        return order_in_words(scan, edge)
    version = edge.about
    source, target = scan.name(edge.source), scan.name(edge.target)
    key, value = f"key {show(version.key)}", scan.show_version(version.key, version.value)
    if edge.kind == WR:
        return f"{source} wrote {value} to {key}, and {target} read that"
    newer_value = show(accesses.writes[edge.target][version.key].value)
    if edge.kind == WW:
        return f"{source} wrote {value} to {key} before {target} wrote {newer_value}"
    return f"{source} read {key} as {value}, which {target} overwrote with {newer_value}"
