"""Judges a stream of transactions against consistency models, and explains each cycle in words."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import Any

from msgspec.structs import replace

from checkers.transactions.cycle_words import cycle_anomaly
from checkers.transactions.cycles import Cycle, search_graph
from checkers.transactions.list_append import ListAppend
from checkers.transactions.models import (
    ANOMALIES,
    DEFAULT,
    MODELS,
    RULES,
    WEAK_ANOMALIES,
    WEAK_MODELS,
    WORKLOADS,
    models_named,
    ruled_out,
)
from checkers.transactions.observations import ObservedLists, ObservedRegisters
from checkers.transactions.rw_register import RwRegister
from checkers.transactions.scan import Event, Rewrite, Scan
from checkers.transactions.strong_models import INCOMPLETE, assumptions_of, refute
from checkers.transactions.weak import apply_rules
from checkers.verdict import (
    STOPPED_EARLY,
    CheckResult,
    LimitReached,
    result,
)

NAME = "transactions"
ONLY_EXCERPTS = "very many transactions lie on cycles, and only some were searched, so there may be other anomalies"
Scans = dict[str, type[ListAppend | RwRegister]]
SCANS: Scans = dict(zip(WORKLOADS, (ListAppend, ObservedRegisters), strict=True))
"""For lists, a strong model needs no weak rule: each violation of one is also among its cycles."""
WEAK_SCANS: Scans = dict(zip(WORKLOADS, (ObservedLists, ObservedRegisters), strict=True))


def isolated(
    events: Iterable[Event],
    workload: str,
    consistency_models: str | Iterable[str] = DEFAULT,
    *,
    final: Collection[int] = (),
    initial: Any = None,
    rewrite: Rewrite | None = None,
) -> CheckResult:
    """Judge the events, which are in the order of time.  Raises ValueError, one line, for bad input.

    The anomalies are those that one of the models forbids, the worst first.  `final` has the lines of reads that came
    after the system had settled: a write that they lack is lost under every model.  `initial` is the first value of all
    keys, or a map of them.  If LimitReached ends the check after it has found an anomaly, the result has that anomaly.
    """
    names = models_named(consistency_models)
    models = [MODELS[name] for name in names]
    weak_models = [name for name in names if name in WEAK_MODELS]
    only_weak = len(weak_models) == len(names)
    order = max(model.order for model in models)
    # Only the rules of these models are applied, so each weak anomaly that is found is forbidden.
    forbidden = frozenset(WEAK_ANOMALIES).union(*(model.forbids for model in models))
    scan = (WEAK_SCANS if weak_models else SCANS)[workload](final)
    assumptions = assumptions_of(models) if isinstance(scan, RwRegister) else []
    unknown = []
    refutations = []
    broken_rules: set[str] = set()
    stopped_early, searched_all = False, True
    try:
        scan.read(events, initial, rewrite)
        is_tested = False
        if not only_weak:
            scan.infer(order)
            is_tested = scan.graph.has_edges()
            searched_all = _report_cycles(scan, order, forbidden)
        if isinstance(scan, RwRegister) and assumptions:
            refutations = refute(scan, assumptions, list(scan.examples))
        if isinstance(scan, ObservedLists | ObservedRegisters) and (rules := forbidden.intersection(RULES)):
            observations = scan.observations()
            is_tested = is_tested or observations.prove_something()
            # A strong model's own cycles say enough.  The rules then only tell what else is ruled out.
            is_explained = bool(refutations) or not forbidden.isdisjoint(scan.examples)
            explain = bool(weak_models) or not is_explained
            broken_rules = apply_rules(scan, observations, rules, final_reads=only_weak, explain=explain)
        if not is_tested and not scan.outcomes["ok"]:
            unknown.append("no transaction succeeded: nothing was tested")
        elif not is_tested:
            unknown.append("no transaction depends on another: nothing was tested")
    except LimitReached:
        if forbidden.isdisjoint(scan.examples) and not scan.lost_for_good:
            raise
        stopped_early = True
        unknown.append(STOPPED_EARLY)  # in case the limit came between an anomaly's name and its example
    proven = [*scan.examples, *broken_rules]
    for assumption, examples in refutations:
        scan.counts[examples[0].name] = len(examples)
        scan.examples[examples[0].name] = examples
        proven.append(assumption.mildest_anomaly)  # the cycle's own name would rule out too much
    found = {name: scan.counts[name] for name in ANOMALIES if name in scan.examples}
    if scan.lost_for_good:  # the cycles, and the reads that disagree, may all follow from the loss
        found = {"lost-write": found.pop("lost-write"), **found}
        forbidden |= {"lost-write"}
    elif "lost-write" in found:  # the read may only be stale, so the cycles say more
        found["lost-write"] = found.pop("lost-write")
    weakest, out = ruled_out(proven)
    notes = [f"rules out {', '.join(weakest)}{', and each stronger model' * (weakest != [DEFAULT])}"] if out else []
    if allowed := [name for name in found if name not in forbidden]:
        notes.append(f"found, but allowed: {', '.join(allowed)}")
    figures = {"transactions": scan.count, **scan.outcomes, "rules_out": out, "allowed": allowed}
    anomalies = [anomaly for name in found if name in forbidden for anomaly in scan.examples[name]]
    if assumptions and not anomalies:
        notes.append(INCOMPLETE)
    if stopped_early:
        notes.append(STOPPED_EARLY)
    if not searched_all:
        notes.append(ONLY_EXCERPTS)
    judged = result(
        NAME, anomalies, unknown=[] if anomalies else unknown, notes=[*notes, *scan.notes()], figures=figures
    )
    counts = {name: count for name, count in found.items() if name in forbidden}
    return replace(judged, figures={**figures, "anomalies": counts}) if counts else judged


def _report_cycles(scan: Scan, order: int, forbidden: frozenset[str]) -> bool:
    """Return whether all cycles were sought."""
    found: dict[str, list[Cycle]] = {}

    def is_enough(names: Collection[str]) -> bool:
        return not forbidden.isdisjoint([*names, *scan.examples])

    try:
        labels = scan.component_labels(order)
        return search_graph(scan.graph, labels, scan.count, order, is_enough=is_enough, found=found)
    finally:  # also after a limit
        for name, cycles in found.items():
            scan.counts[name] = len(cycles)
            scan.examples[name] = [cycle_anomaly(scan, name, cycle, scan.explain) for cycle in cycles]
