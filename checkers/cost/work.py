"""Work: the work for each commit and for each message stays within its budget.  Its counts do not depend on load.

    `too-much-work`  the correct nodes together did more than a budget allows

`a_commit` divides the counts by the commits that may have been made, `a_message` by the frames that the nodes sent.
The nodes name their counts.  In the simulator equal plans give equal counts, so a budget holds on any machine.  Counts
without a budget are only reported.  In the simulator, `bytes_sent` is at least what the harness has counted itself.

Unknown: a budget is set, and a correct node did not report the count, or ended before its last report.  If the reported
part already exceeds the budget, the result is invalid.  But it is unknown if the machine had no idle CPU for at
least half of the run: everything then takes longer, and the same writes need more rounds of gossip.

Cannot see: work that a node does not count, and the cost of a single write.

For maintainers: Complexity: O(1) an event.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import Counter
from collections.abc import Iterable

import msgspec

from checkers.checker import Budget, Checker, Options
from checkers.evidence.evidence import Evidence, Told
from checkers.evidence.spans import Span
from checkers.traits import Property, Traits
from checkers.verdict import Anomaly, CheckResult, Doubt, result

NAME = "work"
LATE_FACTOR = 2
"""Late answers cause repeated messages.  They explain at most this multiple of a budget."""
MESSAGES, BYTES = "frames_sent", "bytes_sent"


class WorkOptions(Options, frozen=True, kw_only=True):
    """The most work for each commit and each sent frame, by the name of a count: `a_commit = { bytes_sent = 4000 }`."""

    a_commit: dict[str, Budget] = msgspec.field(default_factory=dict)
    a_message: dict[str, Budget] = msgspec.field(default_factory=dict)


class PossibleCommits:
    """The number of commits that may have been made, one by each request with writes that did not certainly fail."""

    def __init__(self, evidence: Evidence) -> None:
        asked = [one for one in (*evidence.operations, *evidence.unfinished, *evidence.recovery) if one.writes]
        writes = {one.invoke.op if one.invoke.request is None else one.invoke.request: one for one in asked}.values()
        self._begun = sorted(one.invoked_at for one in writes)
        self._failed = [one.completed_at for one in writes if one.complete.outcome == "fail"]

    def after(self, number: int) -> int:
        """The number of commits that may have been made up to event `number`."""
        return bisect_right(self._begun, number) - bisect_right(self._failed, number)

    @property
    def total(self) -> int:
        return len(self._begun) - len(self._failed)


class _Counts:
    """The work that one node has counted, summed over all of its processes."""

    def __init__(self, told: Iterable[Told]) -> None:
        self.names: set[str] = set()
        self.event: int | None = None  # the event of its last report
        self.whole = True
        former, running = Counter[str](), Counter[str]()  # counts of the ended processes, and of the running one
        for one in told:
            counts = one.data.get("counts")
            if isinstance(counts, dict) and counts and all(map(_is_count, counts.values())):
                running, self.event = Counter(counts), one.number
                self.names |= counts.keys()
            else:
                self.whole = False
            if one.data.get("last"):
                former, running = former + running, Counter()
        self.total = former + running


def check(evidence: Evidence, options: WorkOptions) -> CheckResult:
    """Invalid if a budget is exceeded.  Unknown if a budget is set and counts are missing."""
    told = [*evidence.told("work")]
    nodes = {node: _Counts(one for one in told if one.node == node) for node in sorted(evidence.correct)}
    total = sum((one.total for one in nodes.values()), Counter[str]())
    if measured := _bytes_in_simulator(evidence):
        total[BYTES] = max(total[BYTES], measured)
    units = {"commit": PossibleCommits(evidence).total, "message": total[MESSAGES]}
    busy = evidence.starvation(Span(0, evidence.end))
    anomalies = []
    unknown: list[str | Doubt] = []
    for unit, budgets in (("commit", options.a_commit), ("message", options.a_message)):
        for name, budget in budgets.items():
            silent = [node for node, one in nodes.items() if name not in one.names or not one.whole]
            if not units[unit]:
                unknown.append(f"{name} for each {unit}: there was no {unit}")
            elif total[name] > budget * units[unit]:
                spent = total[name] / units[unit]
                said = f"the nodes' {name} come to {spent:,.1f} for each {unit}, the budget is {budget:,.1f}"
                if busy is not None and spent <= LATE_FACTOR * budget:
                    unknown.append(busy.about(said))
                    continue
                events = sorted(one.event for one in nodes.values() if one.event is not None)
                data = {"name": name, "unit": unit, "spent": spent, "budget": budget}
                anomalies.append(Anomaly("too-much-work", said, events, data))
            elif silent:
                unknown.append(f"{name}: nodes {silent} did not report all of it")
    figures = {
        **{f"{name}_a_commit": share for name, share in _shares(total, units["commit"]).items()},
        "a_message": _shares(total, units["message"]),
        "counts": dict(sorted(total.items())),
    }
    return result(NAME, anomalies, unknown=unknown, figures=figures)


def _bytes_in_simulator(evidence: Evidence) -> int:
    """Return what the simulator has carried for the correct nodes.  Real traffic also has the bytes of a transport."""
    if evidence.header.backend != "sim":
        return 0
    last = {event.node: event.data.get("bytes") for event in evidence.told("traffic")}
    return sum(last.get(node) or 0 for node in evidence.correct)


def _is_count(value: object) -> bool:
    return isinstance(value, int) and not isinstance(value, bool) and value >= 0


def _shares(total: Counter[str], count: int) -> dict[str, float]:
    return {name: round(number / count, 2) for name, number in sorted(total.items())} if count else {}


CHECKER = Checker(
    name=NAME,
    check=check,
    anomalies=("too-much-work",),
    options=WorkOptions,
    offers="work",
    traits=Traits(judges=Property.PERFORMANCE, needs_whole_run=True),
)
