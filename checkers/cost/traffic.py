"""Traffic: the messages for each operation, and the latencies, are measured and have no budget.

These are the figures by which Maelstrom's users compare their programs.

Messages between servers are those to peers, and those to and from services, whether they arrive or not.  They count
from the start to the end of the run, so they include gossip after the heal.  Operations, and the messages of clients,
count only during the load.  Reads are operations, too.

The stable latency of a set's element lasts from when it was first acknowledged or shown until the last read that lacked
it began, on any node.  Only elements that all core nodes show in the end have one.

Cannot see: when an element arrived between two reads.  So with few reads, the stable latency is too low.

For maintainers: A backend counts the messages, and tells them in the event `message-counts`.  A history with that event
gets this checker.  Complexity: O(1) an operation and each change of a node's set.
"""

from __future__ import annotations

from typing import Any

from checkers.checker import Checker, Options
from checkers.evidence.elements import SetState
from checkers.evidence.evidence import Evidence
from checkers.history import Element
from checkers.verdict import CheckResult, percentiles_ms, result

NAME = "traffic"
COUNTS = "message-counts"
OF_SERVERS, OF_CLIENTS, TO_PEERS = "servers", "clients", "peers"
"""The fields of the event: the messages since the node's previous event.  Those to peers are also of servers."""
PEER_MESSAGES = "peer_messages"


def check(evidence: Evidence, _options: Options) -> CheckResult:
    operations = [op for op in (*evidence.operations, *evidence.unfinished) if op.invoke.by_client]
    of_servers = _counted(evidence, OF_SERVERS)
    messages = of_servers + _counted(evidence, OF_CLIENTS)
    figures: dict[str, Any] = {"messages": messages, "server_messages": of_servers}
    if any(TO_PEERS in event.data for event in evidence.told(COUNTS)):
        figures[PEER_MESSAGES] = _counted(evidence, TO_PEERS)
    if operations:
        figures["messages_per_operation"] = messages / len(operations)
        figures["server_messages_per_operation"] = of_servers / len(operations)
    figures |= percentiles_ms("operation", [op.end_ns - op.start_ns for op in operations if op.ok])
    stable = [latency for name in evidence.writes for latency in _stable_latencies(evidence, name)]
    figures |= percentiles_ms("stable", stable)
    return result(NAME, [], figures=figures)


def _counted(evidence: Evidence, field: str) -> int:
    counts = (event.data.get(field) for event in evidence.told(COUNTS))
    return sum(count for count in counts if type(count) is int)  # a user's node may have an event of this name


def _stable_latencies(evidence: Evidence, name: str) -> list[int]:
    known_at: dict[Element, int] = {}
    last_lacked_at: dict[Element, int] = {}
    states = {node: SetState() for node in evidence.header.core}
    finished, _ = evidence.on(name)
    for op in finished:
        if op.ok and op.action == "add":
            known_at.setdefault(op.value, op.end_ns)
        elif op.ok and op.action == "read" and op.node in states:
            previous_read_at = states[op.node].last_invoked
            for element in states[op.node].follow(op).add:
                known_at.setdefault(element, op.end_ns)
                last_lacked_at[element] = max(previous_read_at, last_lacked_at.get(element, 0))
    stable = (element for element in last_lacked_at if all(element in state.members for state in states.values()))
    return [max(0, last_lacked_at[element] - known_at[element]) for element in stable]


CHECKER = Checker(name=NAME, check=check, usual=lambda run: False, on_events=(COUNTS,))
