"""Transfers between the accounts of a bank, and reads of all its balances.

Each account begins at 0 and may be overdrawn.  So a subject needs no first deposit, and the total is always 0.
"""

from __future__ import annotations

from collections.abc import Iterator
from random import Random

from checkers.history import Element
from harness.plan.workloads.workload import Draft, Shares, Workload

ACCOUNTS, AMOUNT_MAX = 5, 100


def _operations(shares: Shares, random: Random, _values: Iterator[Element]) -> Iterator[Draft]:
    while True:
        if random.random() < shares.reads:
            yield "read", None, None
        else:
            source, target = random.sample(range(ACCOUNTS), 2)
            yield "transfer", {"from": source, "to": target, "amount": random.randint(1, AMOUNT_MAX)}, None


def _to_each_account(_transfers: object) -> Iterator[dict[str, int]]:
    for account in range(ACCOUNTS):
        yield {"from": account, "to": (account + 1) % ACCOUNTS, "amount": 1}


_TRANSFER = {"from": 0, "to": 1, "amount": 7}
WORKLOAD = Workload(
    operations=_operations,
    final_reads=("read",),
    checker="bank",
    claim="each bank keeps its total and its transfers",
    empty={},
    example=([("transfer", _TRANSFER)], {"0": -7, "1": 7}),
    numbered_write=lambda _: ("transfer", _TRANSFER),
    covering_writes=_to_each_account,
    linearizable=True,
    void=("transfer",),
)
