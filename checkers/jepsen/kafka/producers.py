"""The sends of one process to one key get rising offsets, within a call and from one call to the next."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from checkers.jepsen.kafka.steps import Message, Operation, place
from checkers.values.log_entries import Entry, anomaly
from checkers.verdict import Anomaly


def backward_sends(operations: Sequence[Operation], offsets: Mapping[Message, int]) -> Iterator[tuple[str, Anomaly]]:
    """Yield each anomaly with its key.  `offsets` may come from polls, so a send need not have reported its own."""
    acknowledged: dict[tuple[Any, str], Entry] = {}
    for operation in operations:
        call = operation.call
        in_this_call: dict[tuple[Any, str], Entry] = {}
        for key, value, reported in () if call.failed else operation.sends:
            offset = reported if call.ok and reported is not None else offsets.get((key, value))
            if offset is None:
                continue
            producer, entry = (call.process, key), Entry(offset, value, call)
            before = in_this_call.get(producer) or acknowledged.get(producer)
            in_this_call[producer] = entry
            if before is not None and offset < before.offset:
                message = f"{place(call)} has sent {entry} after {before}"
                yield key, anomaly("reordered-entry", message, offset, before.call, call)
        if call.ok:  # a send that timed out may still arrive after the next one
            acknowledged |= in_this_call
