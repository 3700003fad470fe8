"""The candidates for shrinking on real nodes, the most promising first.

A try on real nodes takes seconds, so a search has only a few dozen.  Deleting halves would use them up long before a
thousand operations are ten.  So the large cuts come first.  Each combines a choice of operations with a choice of
faults: none, those that were not over when the harm was done, all, or one alone.  The choices of operations are:

- chain: one client writes and at once reads, several times.  This gives a stale read its best chance.
- last: the last writes before the fault that has lost one.  Such a try is the shortest for a lost write.
- few: the operations that the anomaly cites, and some beside them.
- cited: only the operations that the anomaly cites.
- many: as `few`, with enough operations for a bug that needs some load.
- window: all operations on the anomaly's objects, until the anomaly.

Another run has other times and another leader, so the cited operations alone often miss a race.  That is why `cited`
does not come first: the choices before it are small enough to read, and give the race several chances in one try.

Some races need a loaded follower that lags by a millisecond, and ten operations almost never meet that.  So `chain` is
also tried on slow links, where followers always lag.  This is the only cut that adds something.  The schedule names
the latency, and a later cut tries to do without it.

The small cuts follow: a plan without one fault, without a part of its operations, or with simpler steps.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from msgspec.structs import replace

from faults.planned import PlannedFault
from harness.explain.schedule import size
from harness.plan.campaign import Network
from harness.plan.limits import SECOND
from harness.plan.network import poor_links
from harness.plan.plan import Plan
from harness.run.execution import Result
from harness.shrink import clues, simpler
from harness.shrink.witness import FEW_STEPS, Witness

FEW_OPERATIONS_MIN = 4
MANY_OPERATIONS = 60
LONE_FAULTS_MAX = 4
PARTS_MAX = 64
SHORT_LOAD_NS = 2 * SECOND
"""Starting and stopping the nodes takes longer than such a load, so halving it saves nothing."""
SLOW_LINKS = Network(latency_ms=50.0, jitter_ms=0.0)
"""A follower must lag by more than an answer takes to reach its client, and a delayed TCP ACK can make that 40 ms."""


class Cut(NamedTuple):
    """A candidate.  Cuts that make the same guess about different plans have the same `name`.

    A cut waits for its first try until the large cuts have each had `rank` tries.
    """

    name: str
    plan: Plan
    rank: int = 0


def cuts_of(plan: Plan, run: Result, target: str, *, original: Plan) -> list[Cut]:
    """Return the cuts of `plan`, whose `run` has shown `target`.  `original` is the plan before any shrinking."""
    large = (cut for cut in large_cuts(plan, run, target, original) if size(cut.plan) < size(plan))
    cuts = [*large, *_fewer_faults(plan), *_fewer_operations(plan), *_simpler_steps(plan)]
    different: list[Cut] = []
    for cut in cuts:
        if cut.plan != plan and all(cut.plan != other.plan for other in different):
            different.append(cut)
    return different


def large_cuts(plan: Plan, run: Result, target: str, original: Plan | None = None) -> Iterator[Cut]:
    """Only with the `original` plan are there chains, which are made of its operations."""
    witness = Witness(plan, run, target)
    all_faults = witness.window.faults
    usual = {"no faults": (), "current faults": witness.current_faults(), "all faults": all_faults}
    if witness.shows_after_heal:  # without a fault, a write is seldom lost for good
        usual["no faults"] = usual.pop("no faults")  # now it comes last
    alone = {f"only {fault.id}": (fault,) for fault in witness.suspects()[:LONE_FAULTS_MAX]}

    def cut(name: str, operations: Plan, faults: tuple[PlannedFault, ...]) -> Cut:
        return Cut(name, simpler.sooner(simpler.without_spare_objects(clues.with_faults(operations, faults))))

    def small(choice: str, faults: tuple[PlannedFault, ...]) -> Iterator[Cut]:
        count = max(FEW_OPERATIONS_MIN, FEW_STEPS - len(faults))
        if original is not None and (chain := witness.chain(count, original)) is not None:
            yield cut(f"chain, {choice}", chain, faults)
            if not all_faults and not poor_links(chain.cluster) and chain.cluster.nodes > 1:
                yield cut("chain, slow links", _on_slow_links(chain), ())
        if witness.shows_after_heal and faults:
            yield cut(f"last, {choice}", witness.last_writes(count), faults)
        yield cut(f"few, {choice}", witness.with_operations(count), faults)

    if size(plan) <= FEW_STEPS:  # the other choices would only repeat the small cuts
        yield cut("cited, all faults", witness.with_operations(0), all_faults)
        return
    for choice, faults in usual.items():
        yield from small(choice, faults)
    for choice, faults in usual.items():
        yield cut(f"cited, {choice}", witness.with_operations(0), faults)
    for choice, faults in alone.items():
        yield from small(choice, faults)
    for place, cycle_only in enumerate(clues.only_its_transactions(witness.window, run, target)):
        yield cut(f"transactions {place}", cycle_only, cycle_only.faults)
    for choice, faults in usual.items():
        yield cut(f"many, {choice}", witness.with_operations(MANY_OPERATIONS), faults)
    for choice, faults in {**usual, **alone}.items():
        yield Cut(f"window, {choice}", clues.with_faults(witness.window, faults))


def _fewer_faults(plan: Plan) -> Iterator[Cut]:
    if plan.faults:
        yield Cut("without faults", clues.with_faults(plan, ()), rank=1)
    for part in _parts(len(plan.faults)):
        faults = (*plan.faults[: part.begin], *plan.faults[part.end :])
        name = f"without faults {plan.faults[part.begin].id} to {plan.faults[part.end - 1].id}"
        yield Cut(name, clues.with_faults(plan, faults), rank=1)


def _fewer_operations(plan: Plan) -> Iterator[Cut]:
    operations = plan.operations
    for part in _parts(len(operations)):
        name = f"without operations {operations[part.begin].id} to {operations[part.end - 1].id}"
        rank = 1 if len(operations) <= FEW_STEPS else part.halvings
        yield Cut(name, replace(plan, operations=(*operations[: part.begin], *operations[part.end :])), rank)


def _simpler_steps(plan: Plan) -> Iterator[Cut]:
    """These cuts delete no step, so they wait longer while the plan is too long to read."""
    rank = 1 if size(plan) <= FEW_STEPS else 2
    plain = simpler.small_values(simpler.with_each(plan, request=None, again=None))
    yield Cut("plain operations", simpler.sooner(simpler.without_spare_objects(plain)), rank)
    for index, fault in enumerate(plan.faults):
        for milder in simpler.with_milder_fault(plan, index):
            yield Cut(f"{fault.id}: {milder.faults[index].what}", milder, rank)
    if (fewer_nodes := simpler.without_last_node(plan)) is not None:
        yield Cut(f"{fewer_nodes.cluster.nodes} nodes", fewer_nodes, rank)
    yield Cut("ordinary network", simpler.with_ordinary_network(plan), rank)
    if plan.load_ns > SHORT_LOAD_NS:
        yield Cut("earlier end", simpler.shorter(plan), rank=1)
        if (faster := simpler.in_half_the_time(plan)) is not None:
            yield Cut("half the time", faster, rank=1)


class _Part(NamedTuple):
    begin: int
    end: int
    halvings: int


def _parts(count: int) -> Iterator[_Part]:
    """Yield the halves of so many items, then the quarters, and so on: down to single items, or to PARTS_MAX parts."""
    for halvings in range(1, PARTS_MAX.bit_length()):
        parts = min(count, 2**halvings)
        for part in reversed(range(parts)):
            yield _Part(part * count // parts, (part + 1) * count // parts, halvings)
        if parts == count:
            return


def _on_slow_links(plan: Plan) -> Plan:
    return replace(plan, cluster=replace(plan.cluster, network=SLOW_LINKS), load_ns=plan.load_ns + SECOND)
