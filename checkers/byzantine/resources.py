"""Resources: what a node stores for other nodes stays within its limits, also under attack.

    `over-quota`   a correct node uses more of a resource than its limit
    `limit-moved`  the limit of a resource changed

Unknown: a core node did not report, or not since the middle of the Byzantine faults; a node reported fewer resources
than others; a used amount has no limit, or is not a number of at least 0.

Cannot see: the use between two events, a resource that a node does not count, and a limit that is too high.

For maintainers: docs/specification/byzantine.md has the definition, in "What the checkers verify".
The nodes name the resources and their limits in `resources` events.  Complexity: O(1) a name.
"""

from __future__ import annotations

from typing import Any

from checkers.checker import Checker, Options
from checkers.evidence.evidence import Evidence, Told
from checkers.verdict import Anomaly, CheckResult, result

NAME = "resources"


class ResourcesOptions(Options, frozen=True, kw_only=True):
    """Without `required`, the checker judges what was reported, and a report may be missing."""

    required: bool = True


def check(evidence: Evidence, options: Options) -> CheckResult:
    """Invalid if a limit is exceeded or changed.  Unknown if a report is missing."""
    use = _Use()
    for one in evidence.told("resources"):
        if one.node in evidence.correct:
            use.take(one)
    core = set(evidence.header.core)
    unknown = [] if use.told else ["no correct node reported its resources"]
    silent = sorted(core.difference(use.told))
    if silent and use.told:
        unknown.append(f"nodes {silent} did not report their resources")
    lies = {entry.id for entry in evidence.header.faults if entry.fault == "byzantine"}
    lied = [one.t for _, one in evidence.faults if one.fault in lies and one.stage in ("injected", "lifted")]
    if lied:
        middle = (min(lied) + max(lied)) // 2
        early = sorted(node for node in core & use.told.keys() if use.told[node] < middle)
        if early:
            unknown.append(f"nodes {early} did not report their resources since the middle of the Byzantine faults")
    if isinstance(options, ResourcesOptions) and not options.required:
        unknown = []
    names = set[str]().union(*use.names.values())
    partial = sorted(node for node in core & use.names.keys() if use.names[node] != names)
    if partial:
        unknown.append(f"nodes {partial} reported fewer resources than others")
    if use.unreadable:
        unknown.append(f"nodes {sorted(use.unreadable)} reported resources without valid numbers")
    if use.unlimited:
        unknown.append(f"without a limit: {', '.join(sorted(use.unlimited))}")
    figures = {
        "share_max": round(max(use.share.values(), default=0.0), 4),
        "shares": {name: round(share, 4) for name, share in sorted(use.share.items())},
        "used": dict(sorted(use.most.items())),
    }
    return result(NAME, use.anomalies, unknown=unknown, figures=figures)


class _Use:
    """Checks what the nodes report about their limited resources."""

    def __init__(self) -> None:
        self.told: dict[int, int] = {}  # node -> time of its last report
        self.names: dict[int, set[str]] = {}  # node -> names of the reported resources
        self.unreadable: set[int] = set()
        self.unlimited: set[str] = set()
        self.most: dict[str, int | float] = {}
        self.share: dict[str, float] = {}
        self.anomalies: list[Anomaly] = []
        self._limits: dict[tuple[int, str], float] = {}

    def take(self, one: Told) -> None:
        """Read one `resources` event."""
        used, limits = one.data.get("used"), one.data.get("limits")
        if not isinstance(used, dict) or not isinstance(limits, dict) or not used:
            self.unreadable.add(one.node)
            return
        self.told[one.node] = one.event.t
        self.names.setdefault(one.node, set()).update(used)
        for name, use in used.items():
            self._judge(one.number, one.node, name, use, limits.get(name))

    def _judge(self, number: int, node: int, name: str, use: object, limit: object) -> None:
        if isinstance(use, bool) or not isinstance(use, int | float) or not use >= 0:
            self.unreadable.add(node)
            return
        self.most[name] = max(self.most.get(name, 0), use)
        if isinstance(limit, bool) or not isinstance(limit, int | float):
            self.unlimited.add(name)
            return
        former = self._limits.setdefault((node, name), limit)
        data: dict[str, Any] = {"node": node, "name": name}
        if former != limit:
            said = f"node {node} changed its limit of {name} from {former} to {limit}"
            self.anomalies.append(Anomaly("limit-moved", said, [number], {**data, "was": former, "limit": limit}))
            return
        share = use / limit if limit > 0 else float(use > 0)
        self.share[name] = max(self.share.get(name, 0.0), share)
        if use > limit:
            said = f"node {node} uses {use} of {name}, its limit is {limit}"
            self.anomalies.append(Anomaly("over-quota", said, [number], {**data, "used": use, "limit": limit}))


CHECKER = Checker(
    name=NAME,
    check=check,
    anomalies=("over-quota", "limit-moved"),
    options=ResourcesOptions,
    usual=lambda run: "resources" in run.observe,
)
