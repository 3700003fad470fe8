"""Measures what the parts of a simulated run of etcd cost: its start, an idle second, an operation and a restart.

One run goes through these phases, without a runner or checkers.  The processor time is that of the run's process, the
servers and their clients.  An operation and a restart are shown without the idle seconds that pass meanwhile.
The counts of held calls repeat exactly, so they show a change even on a busy machine.
"""

from __future__ import annotations

import shutil
import time
from collections import Counter
from collections.abc import Iterator
from functools import partial
from typing import NamedTuple

from msgspec.structs import replace

from faults.kinds.kill import Kill, KillSpec
from harness.backends.backend import Answer, Op
from harness.backends.lookups import search_path
from harness.backends.registry import BACKENDS
from harness.backends.simulator.forked.proxy import ForkedBackend
from harness.backends.simulator.forked.remote import Remote
from harness.fit.fit import RunTarget, plan_for
from harness.plan.campaign import Campaign, Cluster, Load, WorkloadSpec
from harness.plan.limits import MILLISECOND, SECOND
from harness.plan.scheduling import Scheduling
from harness.subjects.subject import read_subject
from harness.support.places import ROOT, in_checkout
from knhk_dev.bench.runs import processor_s

SUBJECT = ROOT / "docs/examples/etcd/subject.toml"
NODES, IDLE_S, OPERATIONS, RESTARTS = 3, 10, 200, 9
OPERATION_EVERY_NS, RESTART_EVERY_NS, DOWN_NS = 50 * MILLISECOND, SECOND, 200 * MILLISECOND
KINDS_SHOWN = 8
CAMPAIGN = Campaign(
    name="bench",
    shows="what the parts of a run cost",
    cluster=Cluster(nodes=NODES),
    load=Load(duration_s=60),
    workloads=(WorkloadSpec(type="register", objects=1),),
    faults=(KillSpec(nodes=(0,), start_s=1, duration_s=1),),
)


class Cost(NamedTuple):
    """`own_s` is the part of `processor_s` that the simulator's process has used.  `calls` are the held ones."""

    virtual_s: float
    processor_s: float
    own_s: float
    calls: dict[str, float]

    def minus(self, other: Cost) -> Cost:
        return Cost(
            self.virtual_s - other.virtual_s,
            self.processor_s - other.processor_s,
            self.own_s - other.own_s,
            {name: count - other.calls.get(name, 0) for name, count in self.calls.items()},
        )

    def times(self, factor: float) -> Cost:
        calls = {name: count * factor for name, count in self.calls.items()}
        return Cost(self.virtual_s * factor, self.processor_s * factor, self.own_s * factor, calls)


def _ignore(*arguments: object) -> None:
    """Stands for the callbacks whose news the measurement does not need."""


def _so_far(remote: Remote) -> Cost:
    from harness.backends.simulator.lockstep.kernel.abi import name_of
    from harness.backends.simulator.lockstep.kernel.tree import HELD_CALLS

    calls: dict[str, float] = {name_of(number): count for number, count in HELD_CALLS.items()}
    return Cost(remote.now() / SECOND, processor_s(), time.process_time(), calls)


def _run_for(remote: Remote, span_ns: int) -> None:
    remote.call_at(remote.now() + span_ns, remote.stop)
    remote.run()


def _operate(remote: Remote, operations: int) -> None:
    """Writes and reads take turns."""
    answers: list[Answer] = []
    for number in range(operations):
        write = Op("key", "register", "write", number, client="bench")
        op = replace(write, action="read", value=None) if number % 2 else write
        remote.invoke(number % NODES, op, answers.append)
        _run_for(remote, OPERATION_EVERY_NS)
    outcomes = Counter(answer.outcome for answer in answers)
    assert outcomes == {"ok": operations}, outcomes


def _restart(remote: Remote, restarts: int) -> None:
    for number in range(restarts):
        kill = replace(remote.plan.faults[0], id=f"kill-{number}", fault=Kill(nodes=(number % NODES,)))
        remote.inject(kill, _ignore)
        _run_for(remote, DOWN_NS)
        remote.lift(kill, _ignore)
        _run_for(remote, RESTART_EVERY_NS - DOWN_NS)


def _go_through_phases(operations: int, restarts: int, remote: Remote) -> None:
    """The job in the simulator's process.  It reports the cost so far after each phase."""
    remote.start(_ignore)
    remote.append(_so_far(remote))
    _run_for(remote, IDLE_S * SECOND)
    remote.append(_so_far(remote))
    _operate(remote, operations)
    remote.append(_so_far(remote))
    _restart(remote, restarts)
    remote.append(_so_far(remote))


def measure(where: RunTarget, operations: int, restarts: int) -> dict[str, Cost]:
    without_stalls = Scheduling()
    plan = replace(plan_for(CAMPAIGN, 1, where, source="bench"), scheduling=without_stalls)
    backend = BACKENDS["sim"].make(plan, where.subject, None)
    assert isinstance(backend, ForkedBackend)
    totals: list[Cost] = []

    def take(total: Cost) -> int:
        totals.append(total)
        return 0

    backend.carry_out(partial(_go_through_phases, operations, restarts), imports=[__name__], take=take, answer=_ignore)
    started, rested, operated, restarted = totals
    idle_second = rested.minus(started).times(1 / IDLE_S)

    def each(phase: Cost, count: int) -> Cost:
        return phase.minus(idle_second.times(phase.virtual_s)).times(1 / count)

    return {
        "the start": started,
        "an idle second": idle_second,
        "an operation": each(operated.minus(rested), operations),
        "a restart": each(restarted.minus(operated), restarts),
    }


def line(title: str, cost: Cost) -> str:
    most_frequent = sorted(cost.calls.items(), key=lambda item: -item[1])[:KINDS_SHOWN]
    kinds = ", ".join(f"{name} {count:.0f}" for name, count in most_frequent)
    return (
        f"etcd, {NODES} nodes, {title}: {cost.processor_s * 1000:.1f} ms of CPU time,"
        f" {cost.own_s * 1000:.1f} of them ours; {sum(cost.calls.values()):.0f} held calls ({kinds})"
    )


def bench(operations: int = OPERATIONS, restarts: int = RESTARTS) -> Iterator[str]:
    if not in_checkout():
        yield "skipped, because the examples are only in a checkout"
        return
    if shutil.which("etcd", path=search_path()) is None:
        yield "skipped, because etcd is not in PATH"
        return
    subject = read_subject(SUBJECT)
    if obstacle := BACKENDS["sim"].setup_obstacle(subject):
        yield obstacle
        return
    for title, cost in measure(RunTarget("sim", subject), operations, restarts).items():
        yield line(title, cost)
