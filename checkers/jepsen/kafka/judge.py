"""Applies all rules to a history of the kafka workload, and says which it could not apply."""

from __future__ import annotations

import sys
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from math import inf
from typing import Any

from msgspec.structs import replace

from checkers.jepsen.attempts import Attempt
from checkers.jepsen.kafka import visibility
from checkers.jepsen.kafka.consumers import Consumer
from checkers.jepsen.kafka.losses import Losses, in_words
from checkers.jepsen.kafka.producers import backward_sends
from checkers.jepsen.kafka.steps import Message, Operation, operation_of, place, senders
from checkers.linear.explain import show
from checkers.linear.model import ANY, Call
from checkers.values import log_entries
from checkers.values.log_entries import POLL, SEND, Log
from checkers.verdict import Anomaly, Unknown

_LATE = sys.float_info.max
"""The end of a call that has not succeeded, but shows an entry.  To a Log, a call without an end shows nothing."""
_EXPLAIN_A_LOSS = ("skipped-entry", "offset-conflict")

OF_TRANSACTIONS = "not judged, because Kafka allows it: sends of transactions that interleave (G0, G1c by offsets)"
OF_SUBSCRIBERS = "not judged, because of rebalances: whether a subscriber goes on where its last call has ended"
OF_LOGS = (
    "not judged, because a log lacks `seek-to-beginning?` and `rebalance-log`: whether a consumer goes back after an "
    "assign, and whether a subscriber moves between the polls of one call"
)


def kafka(calls: Sequence[Attempt]) -> Iterator[Anomaly | str]:
    """Yield the anomalies and notes.  Raises ValueError for a call of a wrong form, and Unknown."""
    operations = list(map(operation_of, calls))
    sender_of = senders(operations)
    commits = _commits(operations, sender_of)
    logs, refused = _logs(operations, commits)
    offsets = {(key, entry.value): entry.offset for key, log in logs.items() for entry in log.entries.values()}

    found = [*visibility.own_sends(operations, sender_of), *backward_sends(operations, offsets)]
    for key, log in logs.items():
        found += [(key, anomaly) for anomaly in _of_one_log(log, refused[key])]
    losses = Losses(operations, commits, offsets)
    reported = {(key, anomaly.data["offset"]) for key, anomaly in found if anomaly.name in _EXPLAIN_A_LOSS}
    found += [(key, anomaly) for key, anomaly in losses.anomalies if (key, anomaly.data["offset"]) not in reported]
    for key, anomaly in found:
        yield replace(anomaly, message=f"key {show(key)}: {anomaly.message}", data={**anomaly.data, "key": key})
    yield from visibility.cycles(operations, sender_of)

    yield from _not_judged(calls)
    if not any(operation.batches for operation in operations if operation.call.ok):
        raise Unknown("no poll returned an entry")
    if acknowledged := [entry for entry in losses.undecided if entry.sender.call.ok]:
        raise Unknown(in_words(acknowledged))
    if losses.undecided:  # Jepsen does not wait for these, so its histories may end without them
        yield in_words(losses.undecided)


def _commits(operations: list[Operation], sender_of: Mapping[Message, Operation]) -> dict[Operation, Operation]:
    """For each operation whose sends have committed, the operation that shows this."""
    commits = {operation: operation for operation in operations if operation.sends and operation.call.ok}
    for operation in operations:
        for message in operation.polled() if operation.call.ok else ():
            sender = sender_of.get(message)
            if sender is not None and sender.timed_out:
                commits.setdefault(sender, operation)
    return commits


def _logs(
    operations: list[Operation], commits: Mapping[Operation, Operation]
) -> tuple[dict[str, Log], dict[str, list[Call]]]:
    """Turn each step into a call on the log of its key.  Returns the logs, and the failed sends of each."""
    steps: dict[str, list[Call]] = defaultdict(list)
    refused: dict[str, list[Call]] = defaultdict(list)
    has_subscribers = any(operation.call.action == "subscribe" for operation in operations)
    consumers: dict[Any, Consumer] = defaultdict(lambda: Consumer(subscribes=has_subscribers))
    for operation in operations:
        call = operation.call
        where, end = place(call), min(call.end, _LATE)
        for key, value, offset in operation.sends:
            send = Call(SEND, value, ANY, call.start, inf, None, where, call.line)
            if offset is not None and operation in commits:
                send.result, send.end = offset, end
            sends = refused if call.failed else steps
            sends[key].append(send)
        for cursor, (key, entries) in consumers[call.process].take(operation):
            steps[key].append(Call(POLL, cursor, entries, call.start, end, None, where, call.line))
    return {key: Log(on_key) for key, on_key in steps.items()}, refused


def _of_one_log(log: Log, refused: list[Call]) -> Iterator[Anomaly]:
    yield from log_entries.conflicts(log)
    yield from log_entries.phantoms(log, refused)
    yield from log_entries.disorder_in_polls(log)
    yield from log_entries.skips(log)


def _not_judged(calls: Sequence[Attempt]) -> Iterator[str]:
    actions = {call.action for call in calls}
    if "txn" in actions or any(call.action == SEND and len(call.value) > 1 for call in calls):
        yield OF_TRANSACTIONS
    if "subscribe" in actions:
        yield OF_SUBSCRIBERS
    if calls[0].marks is None and not actions.isdisjoint(("assign", "subscribe")):
        yield OF_LOGS
