"""Telemetry: the nodes export what the schema says, and their counters agree with the history.

    `missing-signal`     a node that exports omits a signal that the schema requires
    `missing-attribute`  a signal lacks an attribute that the schema requires
    `outside-schema`     a node exports a signal or an attribute that the schema does not have
    `wrong-count`        a counter disagrees with the node's own events, or with the time

The schema has the format of OpenTelemetry Weaver.  A counter may or may not include an event that happened within
SLACK_NS before the export.

Unknown: a core node exported nothing, or too few spans to judge which are missing; the schema is missing.

Cannot see: whether a gauge is right, and a counter without events in the history.

For maintainers: The header has the schema.  The checker reads the `telemetry` events of the correct nodes.  Complexity:
O(n) in the events, O(log n) a counter.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections import Counter, defaultdict
from collections.abc import Iterable
from typing import Any, NamedTuple

from checkers.checker import Checker, Options
from checkers.evidence.evidence import Evidence, Told
from checkers.verdict import (
    Anomaly,
    CheckResult,
    Note,
    not_tested,
    result,
)

NAME = "telemetry"
SLACK_NS = 1_000_000_000
SPANS_MIN = 100
ROUNDS = "mesh.gossip.round"
COUNTED = {
    "mesh.partition.detected": "state",
    "mesh.topology.rebalance": "rebalanced",
    "mesh.byzantine.detected": "proven",
    "mesh.message.validated": "accepted",
}
"""counter -> the event that each increment corresponds to.  A node validates the commits that it accepts or makes."""


class _Last(NamedTuple):
    """The last value of a counter: its event, its time on the node's clock, and how long it had counted (ns)."""

    number: int
    at: int
    value: float
    for_ns: int


def check(evidence: Evidence, options: Options) -> CheckResult:
    """Invalid with any deviation.  Unknown if too little was exported to judge."""
    exports = _Exports(evidence)
    correct, core = evidence.correct, set(evidence.header.core)
    lives = Counter(one.node for one in evidence.told("started"))
    lost = evidence.lossy & correct
    unknown: list[Note] = [] if exports.attributes else ["the history does not have the schema"]
    silent = sorted(core - {node for node, found in exports.exported.items() if found["spans"] >= SPANS_MIN})
    if silent:
        unknown.append(f"nodes {silent} exported fewer than {SPANS_MIN} spans")
    if lost:
        unknown.append(not_tested(f"some events of nodes {sorted(lost)} are lost, so their counters were not checked"))
    for node in sorted(exports.exported.keys() - set(silent)):
        for signal in sorted(exports.required - exports.exported[node].keys()):
            exports.add("missing-signal", 0, node, signal, f"node {node} never exported {signal}")
    for (node, name), last in sorted(exports.last.items()):
        # after a restart, the counter does not include earlier events
        restarted = lives[node] > 1 and name == "mesh.message.validated"
        if name == ROUNDS:
            least, most = 0, (last.for_ns + SLACK_NS) // evidence.header.deadline.interval_ns + 2
        elif node not in lost and not restarted:
            least, most = _happened(evidence, node, name, last)
        else:
            continue
        if not least <= last.value <= most:
            expected = least if least == most else f"{least} to {most}"
            said = f"node {node} exports {name} as {last.value:g}, and by the history it is {expected}"
            exports.add("wrong-count", last.number, node, name, said)
    figures = {"spans": {str(node): found["spans"] for node, found in sorted(exports.exported.items())}}
    return result(NAME, exports.found.values(), unknown=unknown, figures=figures)


def _happened(evidence: Evidence, node: int, counter: str, last: _Last) -> tuple[int, int]:
    """The least and greatest number of events that the counter can have counted."""
    times: list[int] = []
    for one in evidence.told(COUNTED[counter], *(["committed"] if counter == "mesh.message.validated" else [])):
        if one.node == node:
            count = len(one.data.get("ids", [])) if one.name == "accepted" else 1
            times += [one.event.monotonic] * (one.name != "state" or one.data.get("to") == "partitioned") * count
    times.sort()
    first = bisect_left(times, last.at - last.for_ns)
    # A slow disk delays the node's events, but not its counters.
    return bisect_right(times, last.at - SLACK_NS) - first, len(times) - first


class _Exports:
    """The exports of the correct nodes, compared with the schema."""

    def __init__(self, evidence: Evidence) -> None:
        self.required, self.attributes = _schema(evidence.header.telemetry)
        self.exported: dict[int, Counter[str]] = defaultdict(Counter)  # node -> signal -> number of exports
        self.last: dict[tuple[int, str], _Last] = {}  # (node, counter) -> its last value
        self.found: dict[tuple[str, int, str], Anomaly] = {}
        final = evidence.begun("final")
        for one in evidence.told("telemetry"):
            if one.node in evidence.correct:
                self._take(one, heard=final is None or one.number < final)

    def _take(self, told: Told, *, heard: bool) -> None:
        """Read one export.  `heard` says whether the nodes' events up to then were surely collected."""
        index, node, data = told.number, told.node, told.data
        self._hold(index, node, "the resource", "entity", data.get("resource", {}))
        for name, points in data.get("metrics", {}).items():
            for point in points:
                self._hold(index, node, name, f"metric {name}", point["attributes"])
                judged = name in (ROUNDS, *COUNTED) and point["attributes"].get("validation.type") != "frame"
                if judged and heard:
                    self.last[node, name] = _Last(index, told.event.monotonic, point["value"], data["for_ns"])
            self.exported[node][f"metric {name}"] += 1
        for span in data.get("spans", []):
            self._hold(index, node, span["name"], f"span {span['name']}", span["attributes"])
            self.exported[node][f"span {span['name']}"] += span["count"]
            self.exported[node]["spans"] += span["count"]
            for name in span["events"]:
                self._hold(index, node, name, f"event {name}", ())
                self.exported[node][f"event {name}"] += span["count"]

    def _hold(self, index: int, node: int, name: str, signal: str, attributes: Iterable[str]) -> None:
        """Compare a signal and its attributes with the schema."""
        if signal not in self.attributes:
            self.add("outside-schema", index, node, signal, f"node {node} exports {signal}, which is not in the schema")
            return
        known = self.attributes[signal]
        for one in sorted(known.keys() - set(attributes)):
            if known[one]:
                self.add(
                    "missing-attribute", index, node, f"{signal} {one}", f"node {node} exports {name} without {one}"
                )
        if signal != "entity":  # a resource also has attributes of the SDK
            for one in sorted(set(attributes) - known.keys()):
                said = f"node {node} exports {name} with {one}, which the schema does not have there"
                self.add("outside-schema", index, node, f"{signal} {one}", said)

    def add(self, name: str, index: int, node: int, what: str, said: str) -> None:
        """Add an anomaly, once for each node and signal."""
        self.found.setdefault((name, node, what), Anomaly(name, said, [index], {"node": node, "signal": what}))


def _schema(registry: dict[str, Any]) -> tuple[set[str], dict[str, dict[str, bool]]]:
    """The signals that every node must export; and for each signal its attributes, with whether they are required."""
    required, attributes = set(), {}
    for group in registry.get("groups", []):
        kind = group["type"]
        if kind == "attribute_group":
            continue
        name = group.get("metric_name") or group.get("name") or group["id"].removeprefix("span.")
        signal = "entity" if kind == "entity" else f"{kind} {name}"
        known = {one["ref"]: one.get("requirement_level") == "required" for one in group.get("attributes", [])}
        attributes[signal] = known
        if group.get("metric_requirement_level") == "required" or group.get("annotations", {}).get("required"):
            required.add(signal)
    return required, attributes


CHECKER = Checker(
    name=NAME,
    check=check,
    anomalies=("missing-signal", "missing-attribute", "outside-schema", "wrong-count"),
    usual=lambda run: "telemetry" in run.observe,
    offers="telemetry",
)
