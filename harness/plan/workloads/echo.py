"""Echo: clients send unique texts, and must get each one back.  It is the first test of a new program."""

from __future__ import annotations

from collections.abc import Iterator
from random import Random

from checkers.history import Element
from checkers.values.echo import ECHO, NAME
from harness.plan.workloads.workload import Draft, Shares, Workload


def _operations(_shares: Shares, _random: Random, values: Iterator[Element]) -> Iterator[Draft]:
    for value in values:
        yield ECHO, f"Please echo {value}", None


WORKLOAD = Workload(
    operations=_operations,
    reads=(),
    converges=False,
    checker=NAME,
    claim="each echo returns what was sent",
    example=([(ECHO, "seven")], None),
    durable=False,
    nameless=True,
    idempotent=True,
)
