"""Finds the committed sends that no successful poll has.

Such an entry is lost if a successful poll has a later one.  At the end of a log, the history may only have stopped too
early.  There the entry is lost if a consumer has read the key to its end: after the commit it sought the beginning,
and polled until nothing came.  Without such a consumer the verdict is unknown, where Jepsen says invalid.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from checkers.jepsen.kafka.consumers import assigned_keys
from checkers.jepsen.kafka.steps import Message, Operation, Send, place
from checkers.linear.explain import show
from checkers.places import named
from checkers.verdict import Anomaly
from checkers.words import short


class Unpolled(NamedTuple):
    """`proof` shows the commit: it is the sender, or the first poll of another send of its timed-out transaction."""

    send: Send
    sender: Operation
    proof: Operation

    def __str__(self) -> str:
        _, value, offset = self.send
        entry = short(value) if offset is None else f"{short(value)} at offset {offset}"
        if self.proof is self.sender:
            return f"{entry}, acknowledged by {place(self.sender.call)},"
        transaction = f"a timed-out transaction of {place(self.sender.call)}"
        return f"{entry}, from {transaction} whose other send {named(self.proof.call.line)} has polled,"

    def lost(self, evidence: str, *witnesses: Operation) -> Anomaly:
        lines = sorted({operation.call.line for operation in (self.sender, self.proof, *witnesses)})
        return Anomaly(
            "lost-entry", f"{self} is in no successful poll; {evidence}", lines, {"offset": self.send.offset}
        )


class _Drain(NamedTuple):
    """A consumer has read from the beginning since `first`, and its `last` poll was empty."""

    first: Operation
    last: Operation


class Losses:
    """`anomalies` have their keys.  The entries in `undecided` may be lost, or only not polled yet."""

    def __init__(
        self,
        operations: Sequence[Operation],
        commits: Mapping[Operation, Operation],
        offsets: Mapping[Message, int],
    ) -> None:
        """`commits` has the proof for each operation that has committed."""
        self.anomalies: list[tuple[str, Anomaly]] = []
        self.undecided: list[Unpolled] = []
        self._drains = _drains(operations)
        self._highest: dict[str, int] = {}
        polled: set[Message] = set()
        perhaps_polled: set[Message] = set()
        for operation in operations:
            if operation.timed_out:
                perhaps_polled.update(operation.polled())
            for key, entries in operation.batches if operation.call.ok else ():
                polled.update((key, value) for _, value in entries)
                self._highest[key] = max(self._highest.get(key, -1), *(offset for offset, _ in entries))
        for sender, proof in commits.items():
            for key, value, reported in sender.sends:
                if (key, value) not in polled:
                    send = Send(key, value, offsets.get((key, value)) if reported is None else reported)
                    self._judge(Unpolled(send, sender, proof), perhaps_polled=(key, value) in perhaps_polled)

    def _judge(self, entry: Unpolled, *, perhaps_polled: bool) -> None:
        """A timed-out transaction that has polled the entry may have committed, so that its group rightly went on."""
        key, _, offset = entry.send
        highest, drain = self._highest.get(key, -1), self._drains.get(key)
        if offset is not None and offset <= highest and not perhaps_polled:
            self.anomalies.append((key, entry.lost(f"the polls have reached offset {highest}")))
        elif drain is not None and entry.proof.call.end < drain.first.call.start:
            evidence = f"{place(drain.last.call)} has polled from the beginning until nothing came"
            self.anomalies.append((key, entry.lost(evidence, drain.first, drain.last)))
        else:
            self.undecided.append(entry)


def in_words(undecided: Sequence[Unpolled]) -> str:
    example = undecided[0]
    return (
        f"in key {show(example.send.key)}, {example} is in no successful poll ({len(undecided):,} in all); "
        "to show whether it is lost, a last consumer must seek the beginning and poll until nothing comes"
    )


def _drains(operations: Sequence[Operation]) -> dict[str, _Drain]:
    """For each key, the drain that began last."""
    drains: dict[str, _Drain] = {}
    for first, last in _last_polls_after_seeks(operations):
        if last.call.ok and last.has_results and not last.batches:
            for key in assigned_keys(first):
                if key not in drains or drains[key].first.call.start < first.call.start:
                    drains[key] = _Drain(first, last)
    return drains


def _last_polls_after_seeks(operations: Sequence[Operation]) -> Iterator[tuple[Operation, Operation]]:
    """Yield each assign that seeks the beginning, with the last poll of its consumer for that assignment."""
    seeks: dict[Any, Operation] = {}
    last_polls: dict[Operation, Operation] = {}
    for operation in operations:
        call = operation.call
        if operation.polls and call.process in seeks:
            last_polls[seeks[call.process]] = operation
        elif call.action == "assign" and call.ok and call.marks is not None and call.marks.seeks:
            seeks[call.process] = operation
        elif call.action in ("assign", "subscribe", "crash") and not call.failed:
            seeks.pop(call.process, None)
    yield from last_polls.items()
