"""Judges a stream of transactions against consistency models, and explains each cycle in words."""

from __future__ import annotations

from collections.abc import Collection, Iterable

from msgspec.structs import replace

from checkers.transactions.cycles import Cycle, find_cycles
from checkers.transactions.graph import KINDS, PROCESS, RW, Edge
from checkers.transactions.list_append import ListAppend
from checkers.transactions.models import ANOMALIES, DEFAULT, MODELS, WORKLOADS, models_named, ruled_out
from checkers.transactions.rw_register import RwRegister
from checkers.transactions.scan import Event, Reason, Scan, plain
from checkers.verdict import Anomaly, CheckResult, result

NAME = "transactions"
SCANS: dict[str, type[ListAppend | RwRegister]] = dict(zip(WORKLOADS, (ListAppend, RwRegister), strict=True))


def isolated(
    events: Iterable[Event],
    workload: str,
    consistency_models: str | Iterable[str] = DEFAULT,
    *,
    final: Collection[int] = (),
) -> CheckResult:
    """Judge the events, which are in the order of time.  Raises ValueError, one line, for bad input.

    The anomalies are those that one of the models forbids, the worst first.  `final` has the lines of reads that came
    after the system had settled: a write that they lack is lost under every model.
    """
    models = [MODELS[name] for name in models_named(consistency_models)]
    order = max(model.order for model in models)
    forbidden = frozenset[str]().union(*(model.forbids for model in models))
    scan = SCANS[workload](final)
    scan.read(events)
    scan.infer(order)
    unknown = scan.unknown[:1] if scan.graph.has_edges() else ["no transaction depends on another: nothing was tested"]
    for name, cycles in find_cycles(scan.tangles(order), order).items():
        scan.counts[name] = len(cycles)
        scan.examples[name] = [_anomaly(scan, name, cycle) for cycle in cycles]
    found = {name: scan.counts[name] for name in ANOMALIES if name in scan.examples}
    if scan.lost_for_good:
        forbidden |= {"lost-write"}
    elif "lost-write" in found:  # the read may only be stale, so the cycles say more
        found["lost-write"] = found.pop("lost-write")
    weakest, out = ruled_out(found)
    notes = [f"rules out {', '.join(weakest)}{', and each stronger model' * (weakest != [DEFAULT])}"] if out else []
    if allowed := [name for name in found if name not in forbidden]:
        notes.append(f"found, but allowed: {', '.join(allowed)}")
    figures = {"transactions": scan.count, **scan.outcomes, "rules_out": out, "allowed": allowed}
    anomalies = [anomaly for name in found if name in forbidden for anomaly in scan.examples[name]]
    judged = result(NAME, anomalies, unknown=[] if anomalies else unknown, notes=notes, figures=figures)
    counts = {name: count for name, count in found.items() if name in forbidden}
    return replace(judged, figures={**figures, "anomalies": counts}) if counts else judged


def _anomaly(scan: Scan, name: str, cycle: Cycle) -> Anomaly:
    """Edge n of data["cycle"] leads from its transaction n to the next one."""
    first = cycle.index(min(cycle, key=lambda edge: edge.source))
    cycle = cycle[first:] + cycle[:first]
    reasons = [_reason(scan, edge) for edge in cycle]
    edges = [
        {"kind": KINDS[edge.kind], "key": plain(reason.key), "sentence": reason.sentence}
        for edge, reason in zip(cycle, reasons, strict=True)
    ]
    txns = [edge.source for edge in cycle]
    cited = dict.fromkeys(map(scan.line, [*txns, *(txn for reason in reasons for txn in reason.witnesses)]))
    sentences = "; ".join(reason.sentence for reason in reasons)
    message = f"each of {len(cycle)} transactions must precede the next, in a cycle: {sentences}"
    data = {"cycle": {"transactions": [scan.described(txn) for txn in txns], "edges": edges}}
    return Anomaly(name, message, list(cited), data)


def _reason(scan: Scan, edge: Edge) -> Reason:
    if edge.kind <= RW:
        return scan.explain(edge)
    sentence = f"line {scan.line(edge.source)} ended before line {scan.line(edge.target)} began"
    return Reason(None, sentence + ", in the same process" * (edge.kind == PROCESS))
