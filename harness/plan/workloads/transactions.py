"""What the workloads `list-append` and `rw-register` share: transactions of a few steps, on keys that rotate.

A step is ["r", key, None] or [write, key, value].  A few keys are in use at a time, so that transactions conflict.  A
key is replaced after some writes, because each read of a list has all of them.  Clients draw only slots, and the keys
are put in by planned time.  If each client counted for itself, the clients would drift apart and no longer conflict.

No two objects share a key, so a client needs no object's name.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from functools import partial
from random import Random
from typing import Any

from checkers.history import Element
from harness.plan.workloads.workload import NEW_NUMBER, Draft, Shares, Workload

TXN, READ = "txn", "r"
SLOTS, STEPS_MAX, WRITES_PER_KEY = 6, 4, 16
"""Each slot gets half as many steps as the one before it.  A campaign's `keys` sets the number of slots."""
SKEWING = 0.3
"""This share of transactions reads a pair of slots, and writes one of them.  Random steps seldom show write skew."""
KEYS_PER_FINAL_READ = 32
WRITES_AGAIN_MAX = 16
"""After the heal, so many keys whose last write has failed get a new one.  So many transactions are repeated, too."""
UNWRITTEN = 0
"""Only the load of a Maelstrom program writes this key.  A read of it shows that a node serves."""


def transactions(write: str, *, reads_first: float = 0.0) -> Workload:
    """Return the workload whose writing step is `write`.  A share `reads_first` of these steps follow a read."""
    return Workload(
        operations=partial(_operations, write, reads_first),
        arrange=with_keys,
        reads=(),
        only_reads=lambda _action, steps: isinstance(steps, list) and all(map(_is_read, steps)),
        final_reads=((TXN, [[READ, UNWRITTEN, None]]),),
        covering_reads=_covering_reads,
        covering_writes=partial(_covering_writes, write),
        checker="transactions",
        claim="transactions keep the claimed consistency",
        example=([(TXN, [[write, 7, 7]])], None),
        numbered_write=lambda number: (TXN, [[write, -number, number]]),
        linearizable=True,
        nameless=True,
        draws_keys=True,
    )


def _is_read(step: Any) -> bool:
    return isinstance(step, list) and step[:1] == [READ]


def _operations(
    write: str, reads_first: float, shares: Shares, random: Random, values: Iterator[Element]
) -> Iterator[Draft]:
    slots = shares.keys or SLOTS
    pairs = _pairs(slots)
    while True:
        steps: list[list[Any]] = []
        if pairs and 0 < shares.reads < 1 and random.random() < SKEWING:
            pair = random.choice(pairs)
            yield TXN, [*([READ, slot, None] for slot in pair), [write, random.choice(pair), next(values)]], None
            continue
        for _ in range(random.randint(1, STEPS_MAX)):
            slot = slots + 1 - random.randrange(1, 2**slots).bit_length()
            reads = random.random() < shares.reads
            if reads or random.random() < reads_first:
                steps.append([READ, slot, None])
            if not reads:
                steps.append([write, slot, next(values)])
        yield TXN, steps, None


def _pairs(slots: int) -> list[tuple[int, int]]:
    """The first two slots have most of the other steps, so they are a pair only if there is no other."""
    if slots == 1:
        return []
    return [(slot, slot + 1) for slot in range(3, slots, 2)] or [(1, 2)]


def with_keys(operations: Sequence[tuple[str, Any]], numbers: Iterator[int]) -> Iterator[Any]:
    keys: defaultdict[int, int] = defaultdict(numbers.__next__)
    writes: Counter[int] = Counter()
    for _, steps in operations:
        wanted = Counter(slot for function, slot, _ in steps if function != READ)
        for slot, more in wanted.items():
            if writes[keys[slot]] + more > WRITES_PER_KEY:
                del keys[slot]
            writes[keys[slot]] += more
        yield [[function, keys[slot], value] for function, slot, value in steps]


def _covering_reads(operations: Sequence[tuple[str, Any]]) -> Iterator[tuple[str, Any]]:
    steps = (step for _, value in operations if isinstance(value, list) for step in value)
    written = (step[1] for step in steps if isinstance(step, list) and len(step) == 3 and not _is_read(step))
    keys = list({repr(key): key for key in written}.values())  # a script may send any JSON
    for first in range(0, len(keys), KEYS_PER_FINAL_READ):
        yield TXN, [[READ, key, None] for key in keys[first : first + KEYS_PER_FINAL_READ]]


def _covering_writes(write: str, transactions: Sequence[tuple[Any, bool]]) -> Iterator[Any]:
    """A key whose last write has failed is written alone.  For the other keys, a whole transaction is repeated.

    So a store gets only such combinations of keys as it has served.
    """
    failures: Counter[int] = Counter()
    last_served: dict[int, Any] = {}
    for steps, has_succeeded in transactions:
        for key in written_keys(steps):
            if has_succeeded:
                del failures[key]
                last_served.pop(key, None)  # so the key moves to the end
                last_served[key] = steps
            else:
                failures[key] += 1
    for key, _ in failures.most_common(WRITES_AGAIN_MAX):
        yield [[write, key, NEW_NUMBER]]
    repeated: list[Any] = []
    for steps in reversed(last_served.values()):
        if steps not in repeated and len(repeated) < WRITES_AGAIN_MAX:
            repeated.append(steps)
            yield [[function, key, None if function == READ else NEW_NUMBER] for function, key, _ in steps]


def written_keys(steps: Any) -> list[int]:
    """A script may send any JSON."""
    steps = [step for step in steps if isinstance(step, list) and len(step) == 3] if isinstance(steps, list) else []
    return [key for function, key, _ in steps if function != READ and isinstance(key, int)]
