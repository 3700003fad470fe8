"""Jepsen's check of a bank: money neither appears nor vanishes."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from fractions import Fraction
from numbers import Number
from typing import Any

from msgspec.structs import replace

from checkers.jepsen.keys import is_pair
from checkers.linear.explain import show
from checkers.linear.model import Call, FrozenDict
from checkers.linear.values import amount, show_amount
from checkers.places import named
from checkers.values.balances import WRONG_BALANCE, Bounds
from checkers.verdict import Anomaly, Unknown


def with_maps(calls: Sequence[Call]) -> list[Call]:
    """A read may list the balances by position, or as pairs [account balance].  Return each as a map."""
    return [replace(call, result=_as_map(call.result)) if call.action == "read" else call for call in calls]


def _as_map(balances: Any) -> Any:
    if not isinstance(balances, tuple):
        return balances
    if all(isinstance(balance, Number | None) for balance in balances):
        return FrozenDict(enumerate(balances))
    if all(map(is_pair, balances)) and len(dict(balances)) == len(balances):
        return FrozenDict(balances)
    return balances


def judge_reads(
    transfers: list[Call], reads: list[Call], total: float | None, negative_balances: bool
) -> Iterator[Anomaly]:
    """Each read has the total, by default that of the first read with an account.  A read may omit empty accounts.

    Jepsen's test lists the accounts.  Here they are those of that first read and of the transfers.
    """
    expected = amount(total)
    if total is not None and expected is None:
        raise ValueError(f"total is {show(total)}, and not a number")
    with_accounts = [read for read in reads if read.result]
    if not with_accounts and not expected:
        raise Unknown("no read shows an account")
    accounts = _accounts(with_accounts[0] if with_accounts else None, transfers)
    if expected is None:
        totals = (_total(read.result) for read in with_accounts)
        expected = next((found for found in totals if found is not None), None)
    for read in reads:
        if anomaly := _judge_read(read, accounts, expected, negative_balances):
            yield anomaly
    if expected == 0:
        yield from _wrong_final_balances(transfers, reads)
    if transfers and len(reads) == 1 and total is None:
        raise Unknown("only one read succeeded, and no total is given to compare it with")


def _judge_read(
    read: Call, accounts: set[str], expected: int | Fraction | None, negative_balances: bool
) -> Anomaly | None:
    balances, line = read.result or {}, read.line
    strange = [name for name, balance in balances.items() if balance != 0 and str(name) not in accounts]
    if accounts and strange:
        message = f"{named(line)} has the account {show(strange[0])}, which is in no transfer and not in the first read"
        return Anomaly("unexpected-key", message, [line])
    total = _total(balances)
    if total is None:
        return Anomaly("nil-balance", f"{named(line)} has a balance that is no number: {show(balances)}", [line])
    if expected is not None and total != expected:
        message = f"{named(line)} has a total of {show_amount(total)}, and not {show_amount(expected)}"
        return Anomaly("wrong-total", message, [line])
    if not negative_balances and (debts := {name: balance for name, balance in balances.items() if balance < 0}):
        return Anomaly("negative-value", f"{named(line)} has negative balances: {show(debts)}", [line])
    return None


def _wrong_final_balances(transfers: list[Call], reads: list[Call]) -> Iterator[Anomaly]:
    """The accounts of a bank without money begin at 0, as in our runs.  So the transfers must explain a final read."""
    if not transfers or not all(map(_is_whole_transfer, transfers)):
        return
    opening = (read for read in reads if read.end < transfers[0].start)
    if any(any((read.result or {}).values()) for read in opening):
        return
    finals = {read.process: read for read in reads if read.final}.values()
    first_start = min((read.start for read in finals), default=0)
    last_end = max((read.end for read in finals), default=0)
    bounds = Bounds((call.value, call.end < first_start) for call in transfers if call.start <= last_end)
    for read in finals:
        balances = read.result or {}
        if _total(balances) is not None and (wrong := bounds.first_wrong(balances)):
            words = f"{named(read.line)} has {wrong.found} in account {wrong.account}"
            yield Anomaly(WRONG_BALANCE, f"{words}, but its transfers add up to {wrong.expected}", [read.line])


def _is_whole_transfer(call: Call) -> bool:
    fields = call.value if isinstance(call.value, dict) else {}
    return "from" in fields and "to" in fields and type(fields.get("amount")) is int


def _total(balances: Mapping[Any, Any]) -> int | Fraction | None:
    amounts: list[Any] = list(map(amount, balances.values()))
    return None if None in amounts else sum(amounts)


def _accounts(first: Call | None, transfers: list[Call]) -> set[str]:
    """The names as strings, because JSON makes strings of a read's.  None are known if a transfer has another form."""
    if not all(isinstance(call.value, dict) and {"from", "to"} <= call.value.keys() for call in transfers):
        return set()
    named = (call.value[end] for call in transfers for end in ("from", "to"))
    return set(map(str, (*named, *(first.result if first else ()))))
