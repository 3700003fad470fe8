"""ticks: phase times against budgets, in quiet time and under faults."""

from collections import Counter

import pytest

from checkers.compose import read_options
from checkers.cost.ticks import check
from checkers.cost.windows import decode, histogram_of
from checkers.history import Complete, FaultEvent, Invoke, NodeEvent, Phase
from tests.checkers.histories import evidence, header, the_anomaly

SECOND = 1_000_000_000
TICK = 250
FLOORS = {"cores": 2, "verify_ns": 190 * TICK, "hash_ns": 2 * TICK, "update_ns": TICK}
BUDGET = {"budget": "floor", "floor": {"merge": {"verify": 7}}}


class Mesh:
    """Two nodes whose histograms grow; times in ticks."""

    def __init__(self, *, floors=FLOORS, nodes=2, **options):
        self.entry = header(nodes=nodes, faults=["cut"])
        self.options = {**BUDGET, **options}
        self.nodes = range(nodes)
        self.grown = [{} for _ in self.nodes]
        self.events = []
        self.feed(*(NodeEvent(node=0, name="floors", monotonic=0, wall=0, t=0, data=floors) for _ in "a" if floors))
        self.feed(Phase(phase="load", t=0))

    def feed(self, *events):
        for event in events:
            self.events.append(event)

    def work(self, phase="merge", ticks=900, times=100, nodes=None):
        for node in self.nodes if nodes is None else nodes:
            self.grown[node].setdefault(phase, Counter())[ticks * TICK] += times

    def look(self, at_s, nodes=None):
        for node in self.nodes if nodes is None else nodes:
            phases = {
                phase: {"count": counts.total(), "histogram": histogram_of(counts).encode().decode()}
                for phase, counts in self.grown[node].items()
            }
            data = {"tick_ns": TICK, "phases": phases}
            self.feed(NodeEvent(node=node, name="ticks", monotonic=0, wall=0, t=int(at_s * SECOND), data=data))

    def fault(self, stage, at_s):
        self.feed(FaultEvent(fault="cut", stage=stage, t=int(at_s * SECOND)))

    def operation(self, op, took_ticks, at_s=1.0, late_ticks=0):
        start = int(at_s * SECOND)
        values = {"op": op, "process": "c", "node": 0, "object": "s", "action": "add"}
        self.feed(Invoke(**values, t=start + late_ticks * TICK, intended=start))
        self.feed(Complete(op=op, t=start + took_ticks * TICK, outcome="ok"))

    def judge(self):
        return check(evidence(self.entry, self.events), read_options("ticks", self.options, ()))

    def row(self, phase="merge", when="quiet"):
        """Its row of the final table."""
        self.found = self.judge()
        return next(row for row in self.found.figures["rows"] if (row["phase"], row["when"]) == (phase, when))


def test_a_phase_within_its_multiple_of_the_floor_is_valid():
    mesh = Mesh()
    mesh.work()
    mesh.look(5)
    row = mesh.row()
    assert mesh.found.validity == row["verdict"] == "valid" and row["samples"] == 200
    assert row["budgets"]["floor"] == {"p50": 1330} and row["p50"] == pytest.approx(900, rel=0.002)


def test_three_times_as_slow_is_too_slow():
    mesh = Mesh()
    mesh.work(ticks=2700)
    mesh.look(5)
    assert mesh.row()["verdict"] == "invalid"
    assert the_anomaly(mesh.found, "too-slow").data == {"phase": "merge", "when": "quiet"}


def test_the_specification_is_always_told_by_how_much_it_is_exceeded():
    mesh = Mesh()
    mesh.work(ticks=900)
    mesh.look(5)
    assert mesh.row()["specification_exceeded_by"] == pytest.approx(300, rel=0.002)
    assert mesh.found.figures["specification_exceeded_by"] == pytest.approx(300, rel=0.002)


@pytest.mark.parametrize(("ticks", "verdict"), [(3, "valid"), (4, "invalid")])
def test_the_specification_may_decide(ticks, verdict):
    mesh = Mesh(budget="specification", samples_min=1)
    for phase in ("select", "validate", "push", "pull", "convergence"):
        mesh.work(phase, ticks=1)
    mesh.work(ticks=ticks)
    mesh.look(5)
    assert mesh.row()["verdict"] == mesh.found.validity == verdict


def test_an_operation_costs_what_a_node_spent_for_each_acknowledged_write():
    mesh = Mesh()
    mesh.work(ticks=1000, times=100)
    for op in range(50):
        mesh.operation(op, took_ticks=10)
    mesh.look(5)
    assert mesh.row()["an_operation"] == pytest.approx(2000, rel=0.002)


def test_quiet_time_and_time_under_faults_are_judged_apart():
    mesh = Mesh()
    mesh.work(ticks=900)
    mesh.fault("injected", 5.0)
    mesh.look(5.1)
    mesh.work(ticks=3000, times=300)
    mesh.fault("lifted", 9.9)
    mesh.look(10.0)
    mesh.work(ticks=900)
    mesh.look(15.0)
    assert (mesh.row()["verdict"], mesh.row()["samples"]) == ("valid", 400)
    assert (mesh.row(when="faults")["verdict"], mesh.row(when="faults")["samples"]) == ("invalid", 600)


def test_a_node_that_was_started_anew_is_counted_from_nothing():
    mesh = Mesh()
    mesh.work(times=150)
    mesh.look(5)
    mesh.grown = [{}, {}]
    mesh.work(ticks=800, times=100)
    mesh.look(10)
    assert mesh.row()["samples"] == 500


def test_what_was_done_before_the_load_does_not_count():
    mesh = Mesh()
    mesh.events.clear()
    mesh.feed(NodeEvent(node=0, name="floors", monotonic=0, wall=0, t=0, data=FLOORS))
    mesh.work(ticks=9000, times=1000)
    mesh.look(0)
    mesh.feed(Phase(phase="load", t=0))
    mesh.work()
    mesh.look(5)
    assert (mesh.row()["verdict"], mesh.row()["samples"]) == ("valid", 200)


def broken(mesh):
    mesh.look(5)
    data = {"tick_ns": TICK, "phases": {"merge": {"count": 1, "histogram": "HISTnonsense"}}}
    mesh.feed(NodeEvent(node=1, name="ticks", monotonic=0, wall=0, t=6 * SECOND, data=data))


UNKNOWN = {
    "too few samples": ({}, lambda mesh: (mesh.work(times=49), mesh.look(5)), "98 samples, at least 100"),
    "a silent node": ({}, lambda mesh: (mesh.work(times=500), mesh.look(5, [0])), r"nodes \[1\] never reported"),
    "a phase of which nothing was told": (
        {},
        lambda mesh: (mesh.work("push"), mesh.look(5)),
        "no samples of merge; the names that were seen: push",
    ),
    "no floors": ({"floors": None}, lambda mesh: (mesh.work(), mesh.look(5)), "has no values"),
    "no histogram": ({}, lambda mesh: (mesh.work(), broken(mesh)), "node 1: its report is no HdrHistogram"),
    "only the tail has a budget": (
        {"budget": "own", "own": {"merge": {"p99": 1000}}},
        lambda mesh: (mesh.work(), mesh.look(5)),
        "processes share cores",
    ),
}


@pytest.mark.parametrize("name", UNKNOWN)
def test_missing_evidence_is_unknown(name):
    options, happens, why = UNKNOWN[name]
    mesh = Mesh(**options)
    happens(mesh)
    found = mesh.judge()
    assert found.validity == "unknown"
    import re

    assert any(re.search(why, note) for note in found.notes), found.notes


@pytest.mark.parametrize(("cores", "verdict"), [(2, "valid"), (3, "valid"), (4, "invalid")])
def test_the_tail_decides_only_with_a_core_for_each_process(cores, verdict):
    """Two nodes, the harness and its relay."""
    mesh = Mesh(budget="own", own={"merge": {"p50": 1000, "p99": 5000}}, floors={**FLOORS, "cores": cores})
    mesh.work(ticks=900, times=95)
    mesh.work(ticks=9000, times=5)
    mesh.look(5)
    assert mesh.row()["verdict"] == verdict


@pytest.mark.parametrize(("late", "verdict"), [(0, "valid"), (90, "valid")])
def test_clients_wait_from_the_intended_start(late, verdict):
    mesh = Mesh(budget="own", own={"client": {"p50": 101}}, samples_min=1)
    mesh.operation(1, took_ticks=100, late_ticks=late)
    mesh.look(5)
    assert mesh.row("client")["p50"] == pytest.approx(100, rel=0.002)
    assert mesh.found.validity == verdict


@pytest.mark.parametrize(
    "options",
    [
        {"budget": "generous"},
        {"floor": {"merge": {"prayer": 7}}},
        {"floor": {"merge": {"verify": float("nan")}}},
        {"own": {"merge": {"p50": 0}}},
        {"own": {"merge": {"p75": 10}}},
    ],
)
def test_options_that_are_none_are_refused(options):
    with pytest.raises(ValueError, match="checker ticks"):
        read_options("ticks", options, ())


def test_a_histogram_comes_back_as_it_was():
    counts = Counter({0: 3, 250: 7, 1023: 1, 4096: 2})
    assert decode(histogram_of(counts).encode()) == counts


CLAIMED = {"claimed": True, "budget": "own", "own": {"merge": {"p50": 1000}}}


def test_a_claimed_phase_needs_its_samples_either_with_faults_or_without():
    mesh = Mesh(**CLAIMED)
    mesh.work(times=1)
    mesh.fault("injected", 5.0)
    mesh.look(5.1)
    mesh.work()
    mesh.fault("lifted", 9.9)
    mesh.look(10.0)
    found = mesh.judge()
    assert (found.validity, found.figures["budget_used"]) == ("valid", 0.9)


def test_claimed_ticks_without_samples_are_unknown_and_name_what_was_seen():
    mesh = Mesh(**CLAIMED)
    mesh.work("gossip")
    mesh.look(5)
    mesh.events[-1].data["other_names"] = ["merge_us"]
    found = mesh.judge()
    assert (found.validity, found.notes) == (
        "unknown",
        ["no samples of merge; the names that were seen: gossip, merge_us"],
    )


def test_the_specifications_budgets_are_unknown_without_any_of_its_phases():
    mesh = Mesh(claimed=True, budget="specification")
    mesh.work("flush")
    mesh.look(5)
    assert mesh.judge().notes == ["no samples of any phase of the specification; the names that were seen: flush"]
