"""The sentences about a nightly run's machine, which the terminal, the summary and the page share."""

from __future__ import annotations

from checkers.cost.ticks import SPECIFICATION
from checkers.words import counted
from harness.explain.ticks_table import times
from harness.nightly.commit_cost import CommitCost
from harness.nightly.record import MachineLoad
from harness.run.records.figures import BUSY_SHARE_MIN


def full_machine(load: MachineLoad | None) -> str:
    """Return when the machine was full, or "" if it was not."""
    if load is None:
        return ""
    when = []
    if load.full_runs:
        when.append(f"other load left no idle CPU in {load.full_runs} of {counted(load.real_runs, 'real run')}")
    if load.beside_simulator >= BUSY_SHARE_MIN:
        when.append(f"other programs took {100 * load.beside_simulator:.0f} % of the CPUs from the simulator")
    if not when:
        return ""
    return f"The machine was full: {', and '.join(when)}. Times that were measured then are left out of the trends."


def why_ticks_are_missed(cost: CommitCost) -> str:
    """Return what a signature and a batch cost on this machine."""
    signature, budget = cost.signature_ticks, SPECIFICATION["merge"]
    largest = max(cost.commit_ns)
    return (
        f"On this machine, one signature check alone takes {signature:,.0f} ticks: "
        f"{times(signature / budget)} the budget of a whole merge. "
        f"A batch shares that check: in a commit of {largest} operations, "
        f"each takes {cost.ticks_per_operation(largest):,.0f} ticks to verify and apply."
    )
