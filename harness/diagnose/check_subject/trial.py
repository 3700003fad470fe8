"""A scripted cluster for the probes of `check-subject`, with the calls and the waits that they share."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from itertools import count, islice
from random import Random
from typing import Any, NamedTuple

from faults.roles import loaded
from harness.api.cluster import Cluster
from harness.plan.workloads.workload import Shares, Workload
from harness.support.errors import OperationFailed
from harness.support.redaction import known_secrets

WAIT_S = 10.0
"""The longest wait for a write to show, or for a failover, unless the subject's `deadline_s` is longer."""
LOOK_EVERY_S, LOOK_EVERY_SHARE = 0.1, 0.05
"""In a long wait, the pause grows to this share of the time so far.  Each look costs a simulated node real time."""
DRAFTS_MAX = 100


class Reply(NamedTuple):
    """`outcome` is "ok" with the result, or another outcome with the error."""

    outcome: str
    value: Any

    @property
    def ok(self) -> bool:
        return self.outcome == "ok"


class Item(NamedTuple):
    """The object on which the probes try a type.  Its `read` is "" if it has none."""

    type: str
    name: str
    workload: Workload
    read: str


def keyed(workload: Workload) -> tuple[tuple[str, Any], tuple[str, Any]] | None:
    """Return a write and the read that shows it, for a type whose reads must name their keys."""
    if workload.a_read or not (workload.numbered_write and workload.covering_reads):
        return None
    write = workload.numbered_write(1000)
    return next(((write, read) for read in workload.covering_reads([write])), None)


def read_action(workload: Workload) -> str:
    return pair[1][0] if (pair := keyed(workload)) else workload.a_read


def is_lock(workload: Workload) -> bool:
    return {"acquire", "release"} <= {*workload.refusable}


class Trial:
    """`writer` is a node that takes writes."""

    def __init__(self, cluster: Cluster, writer: int, names: list[str]) -> None:
        self.cluster, self.writer, self.names = cluster, writer, names
        self.subject = cluster.where.subject
        self.all_nodes = range(len(cluster))
        self.nodes = loaded(self.subject.layout, self.all_nodes)
        """The nodes that take operations."""
        self.wait_s = max(WAIT_S, self.subject.deadline_s)
        self.items = [Item(type, of.sample(writer), of, read_action(of)) for type, of in self.subject.workloads.items()]
        self._values = count(1001)

    def call(self, node: int, item: Item | None, action: str, value: Any = None) -> Reply:
        """Without an item, the action is a question to the node."""
        name, type = (item.name, item.type) if item else ("", None)
        try:
            result = self.cluster[node].invoke(action, value, object=name, type=type)
            return Reply("ok", known_secrets().in_data(result))
        except OperationFailed as error:
            return Reply(error.outcome, str(error))

    def read(self, node: int, item: Item) -> Reply:
        pair = keyed(item.workload)
        return self.call(node, item, item.read, pair[1][1] if pair else None)

    def write(self, item: Item) -> tuple[str, Any] | None:
        """Write a new value, as the type's workload would.  Return (action, value) if a node has acknowledged it."""
        workload = item.workload
        drafts = islice(workload.operations(Shares(reads=0), Random(0), self._values), DRAFTS_MAX)
        plain = (draft[:2] for draft in drafts if not workload.is_read(*draft[:2]) and draft[2:] in ((), (None,)))
        if (write := pair[0] if (pair := keyed(workload)) else next(plain, None)) is None:
            return None
        nodes = [self.writer] if workload.owned else sorted(self.nodes, key=lambda node: node != self.writer)

        def acknowledged() -> bool:
            taker = next((node for node in nodes if self.call(node, item, *write).ok), None)
            self.writer = self.writer if taker is None else taker
            return taker is not None

        return write if self.until(acknowledged) else None

    def until(self, condition: Callable[[], bool], seconds: float | None = None) -> bool:
        """Return whether `condition` has come true in time."""
        begun = self.cluster.now
        end = begun + (self.wait_s if seconds is None else seconds)
        while not condition():
            if self.cluster.now > end:
                return False
            self.cluster.sleep(max(LOOK_EVERY_S, LOOK_EVERY_SHARE * (self.cluster.now - begun)))
        return True

    def named(self, nodes: Iterable[int]) -> str:
        return ", ".join(self.names[node] for node in nodes)
