"""Refutes snapshot isolation and serializability for registers, with the version orders that these models imply.

The edges of rw_register.py hold under every model of their order.  Those of version_order.py hold only if a strong
model does.  So each is a proof by contradiction: assume the model, infer the edges, and find a cycle that the model
forbids.  Such a cycle rules out the assumed model and the stronger ones, whatever its class.  Even a G0 then says
nothing against read-committed.

The assumptions are tried from the strongest down.  If one gives no cycle, the weaker ones give none either, so a valid
history takes one try.  Only the weakest assumptions that fail are reported, because their cycles say the most.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import NamedTuple

from checkers.transactions.cycle_words import cycle_anomaly
from checkers.transactions.cycles import Cycle, search_graph
from checkers.transactions.graph import WW, Edge, Graph
from checkers.transactions.models import ANOMALIES, DEFAULT, MODELS, SUFFIXES, Consistency
from checkers.transactions.rw_register import RwRegister
from checkers.transactions.scan import Reason
from checkers.transactions.version_order import Precedence, VersionOrder
from checkers.transactions.version_words import explain_inferred
from checkers.transactions.windows import Accesses, Version, Window, cut_into_windows
from checkers.verdict import Anomaly

INCOMPLETE = "for registers, the check of snapshot isolation and serializability is incomplete; list-append shows more"


class Assumption(NamedTuple):
    model: str
    serial: bool
    order: int

    @property
    def mildest_anomaly(self) -> str:
        """The models that imply the assumption are exactly those that forbid this anomaly."""
        cycle_class = "G2-item" if self.serial else "G-nonadjacent"
        return cycle_class + SUFFIXES[self.order]

    def follows_from(self, model: Consistency) -> bool:
        return self.mildest_anomaly in model.forbids

    def implies(self, other: Assumption) -> bool:
        return other.follows_from(MODELS[self.model])


ASSUMPTIONS = (
    Assumption(DEFAULT, serial=True, order=2),
    Assumption("strong-snapshot-isolation", serial=False, order=2),
    Assumption("strong-session-serializable", serial=True, order=1),
    Assumption("strong-session-snapshot-isolation", serial=False, order=1),
    Assumption("serializable", serial=True, order=0),
    Assumption("snapshot-isolation", serial=False, order=0),
)
"""None implies an earlier one."""


class Refutation(NamedTuple):
    """The anomalies have one name."""

    assumption: Assumption
    anomalies: list[Anomaly]


def assumptions_of(models: Collection[Consistency]) -> list[Assumption]:
    return [assumption for assumption in ASSUMPTIONS if any(map(assumption.follows_from, models))]


def refute(scan: RwRegister, assumptions: list[Assumption], found: Collection[str]) -> list[Refutation]:
    """The scan's graph has all its edges.  What the anomalies in `found` have ruled out is not tried again."""
    still_possible = [model for model in MODELS.values() if model.forbids.isdisjoint(found)]
    undecided = [assumption for assumption in assumptions_of(still_possible) if assumption in assumptions]
    if not undecided:
        return []
    accesses = Accesses(scan.versions(), scan.count)
    windows = cut_into_windows(accesses)
    passed: list[Assumption] = []
    failed: list[tuple[_Attempt, str, list[Cycle]]] = []
    for assumption in undecided:
        if any(stronger.implies(assumption) for stronger in passed):
            continue
        attempt = _Attempt(scan, accesses, assumption)
        cycles = attempt.forbidden_cycles(windows)
        if not cycles:
            passed.append(assumption)
            continue
        # One wrong order of versions makes cycles of several classes.  The shortest tells it best.
        name = min(cycles, key=lambda name: (len(cycles[name][0]), ANOMALIES.index(name)))
        failed = [failure for failure in failed if not failure[0].assumption.implies(assumption)]
        failed.append((attempt, name, cycles[name]))
    return [attempt.refutation(name, examples) for attempt, name, examples in failed]


class _Attempt:
    """The inference under one assumption.  An inferred edge is `about` the version that its target overwrote."""

    def __init__(self, scan: RwRegister, accesses: Accesses, assumption: Assumption) -> None:
        self.assumption = assumption
        self._scan, self._accesses = scan, accesses
        self._overwrites: dict[Version, dict[int, Precedence]] = {}
        self._last_order: tuple[Window, VersionOrder] | None = None

    def _order_in(self, window: Window) -> VersionOrder:
        """Only the last result is kept, because each takes megabytes."""
        if self._last_order is None or self._last_order[0] is not window:
            _, serial, order = self.assumption
            self._last_order = window, VersionOrder(self._scan, self._accesses, window, serial=serial, order=order)
        return self._last_order[1]

    def forbidden_cycles(self, windows: list[Window]) -> dict[str, list[Cycle]]:
        for window in windows:
            version_order = self._order_in(window)
            for (older, writer), precedence in version_order.precedences.items():
                overwrites = self._overwrites.setdefault(older, {})
                if writer not in overwrites or precedence.needs_ww:
                    overwrites[writer] = precedence
            if version_order.has_cycle:
                break
        if not self._overwrites:
            return {}
        graph, count, order = self._graph(), self._scan.count, self.assumption.order
        forbidden = MODELS[self.assumption.model].forbids
        cycles: dict[str, list[Cycle]] = {}
        search_graph(
            graph,
            graph.labels(count),
            count,
            order,
            is_enough=lambda names: not forbidden.isdisjoint(names),
            found=cycles,
        )
        return {name: examples for name, examples in cycles.items() if name in forbidden}

    def _graph(self) -> Graph:
        """The whole history with the edges of all windows, since a cycle may pass several windows."""
        order = self.assumption.order
        graph = self._scan.graph.up_to(order)
        for older, overwrites in self._overwrites.items():
            if unordered := [writer for writer, precedence in overwrites.items() if precedence.needs_ww]:
                graph.add(WW, [older.writer] * len(unordered), unordered, older, order)
            if older.readers:
                graph.add_misses(older.readers, list(overwrites), older, order)
        return graph

    def refutation(self, name: str, cycles: list[Cycle]) -> Refutation:
        model = self.assumption.model
        anomalies = [cycle_anomaly(self._scan, name, cycle, self._explain, assumed_model=model) for cycle in cycles]
        return Refutation(self.assumption, anomalies)

    def _explain(self, edge: Edge) -> Reason:
        if not isinstance(edge.about, Version):
            return self._scan.explain(edge)
        window = self._overwrites[edge.about][edge.target].window
        return explain_inferred(self._scan, self._accesses, self._order_in(window), edge)
