"""Unique ids: clients ask for new ids.  An id is any JSON value, and all objects share one space of ids."""

from __future__ import annotations

from itertools import repeat

from checkers.values.unique_ids import GENERATE, NAME
from harness.plan.workloads.workload import Workload

WORKLOAD = Workload(
    operations=lambda *_: repeat((GENERATE, None)),
    reads=(),
    converges=False,
    checker=NAME,
    claim="no id is handed out twice",
    example=([(GENERATE, None)], None),
    numbered_write=lambda _: (GENERATE, None),
    nameless=True,
    idempotent=True,
)
