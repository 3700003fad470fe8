"""Reads stored plans.  A person or a shrinker may have changed them."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import msgspec

from harness.plan.check import check_plan
from harness.plan.old_plans import upgraded_plan
from harness.plan.plan import PLAN_FORMAT, Plan
from harness.plan.reading import JSON_BYTES_MAX, read_json
from harness.support.errors import BadInput


def read_plan(path: Path) -> Plan:
    """Read the plan in a JSON file.  Raises BadInput."""
    plan = read_json(path, Plan, upgraded_plan, source=path.name, kind="a plan", bytes_max=JSON_BYTES_MAX)
    check_stored_plan(plan, path.name)
    return plan


def check_stored_plan(plan: Plan, source: str) -> None:
    """Raise BadInput if the plan has an unknown format, or if its parts do not fit together."""
    if plan.format != PLAN_FORMAT:
        raise BadInput(source, "format", f"is {plan.format}, this harness reads up to {PLAN_FORMAT}")
    check_plan(plan, source)


def plan_in_header(tables: dict[str, Any]) -> Plan:
    """Return the plan that a history's header has as plain data.  Raises msgspec.ValidationError."""
    return msgspec.convert(upgraded_plan(tables), Plan)
