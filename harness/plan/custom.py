"""Loads the workloads, checkers and faults that a campaign or a plan names as "module:name".  Raises BadInput."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from copy import deepcopy
from functools import partial
from typing import Any

import msgspec
from msgspec.structs import asdict, replace

from checkers.checker import Checker
from checkers.compose import CHECKERS
from checkers.functions import checker_of
from checkers.history import FinalOp, ObjectEntry
from checkers.linear.model import Model
from checkers.linear.runs import checker_of_model
from faults.fault import Fault
from faults.kinds.custom import Custom, CustomSpec
from harness.plan.reading import decode
from harness.plan.workloads import BUNDLED, BY_TYPE, WORKLOADS
from harness.plan.workloads.maelstrom import MAELSTROM
from harness.plan.workloads.weak import WEAK
from harness.plan.workloads.workload import Workload, as_json
from harness.support.errors import BadInput, require
from harness.support.named import describe, is_reference, load

PLAIN = Workload()
_HOOKS = ("then", "only_reads", "knows", "chooses", "covering_reads", "covering_writes", "numbered_write")
_IN_PLANS = ("type", "operations", "reads", "final_reads", "converges", "checker", "anomalies", "removes")
"""A plan has all that follows from these fields.  So it runs without the code of a workload that sets no others."""


def workload_named(name: str, source: str = "", place: str = "") -> Workload:
    """Return a bundled workload, or a user's."""
    if name in WEAK:
        return WEAK[name]
    if name in MAELSTROM:
        return MAELSTROM[name]
    if not is_reference(name):
        check_type(name, source, place)
        return BUNDLED[name]
    workload = load(name, source, place)
    if not isinstance(workload, Workload):
        raise BadInput(source, place, f"{name} is no knhk.Workload")
    require(bool(workload.type), source, place, f'{name} has no type: say knhk.Workload(type="...")')
    known = not isinstance(workload.checker, str) or workload.checker in CHECKERS
    require(known, source, place, f'{name}: no checker "{workload.checker}"; one of {", ".join(CHECKERS)}')
    hooks = {field: getattr(workload, field) for field in _HOOKS}
    return replace(workload, **{field: partial(_call, name, field, hook) for field, hook in hooks.items() if hook})


def _call(name: str, field: str, hook: Callable[..., Any], first: Any, *others: Any) -> Any:
    """Call a user's function with copies of what the plan and the history hold.  Raises BadInput."""
    try:
        found = hook(first, *deepcopy(others))
        if field == "covering_reads":
            return [(action, as_json(value, name)) for action, value in found]
        if field == "covering_writes":
            return list(found)
    except Exception as error:
        raise BadInput(name, field, describe(error)) from None
    if field != "numbered_write" and (field != "chooses" or found is None):
        return found
    fits = isinstance(found, tuple) and len(found) == 2 and isinstance(found[0], str)
    require(fits, name, field, f"returned {found!r:.60}, and not (action, value) or None")
    return found[0], as_json(found[1], name)


def workload_of(entry: ObjectEntry | None) -> Workload:
    """Return the workload of an object during a run.  A CRDT type has its own rules under a user's workload."""
    if entry is not None and entry.workload in MAELSTROM:
        return MAELSTROM[entry.workload]
    if entry is None or entry.type in WORKLOADS:
        return WORKLOADS[entry.type] if entry else PLAIN
    if entry.has_code:
        return workload_named(entry.workload)
    return replace(BY_TYPE.get(entry.type, PLAIN), reads=entry.reads, knows=None, refusable=(), linearizable=False)


def check_type(name: str, source: str, place: str) -> None:
    """Refuse a name that is neither that of a bundled workload nor a reference."""
    if name in BUNDLED or is_reference(name):
        return
    message = f'unknown type "{name}"; one of {", ".join(BUNDLED)}, or your own workload as "module:name"'
    raise BadInput(source, place, message)


def object_of(name: str, workload_name: str) -> ObjectEntry:
    """Return the object as a plan has it."""
    workload = workload_named(workload_name)
    if workload.type in WORKLOADS:
        return ObjectEntry(name, workload.type, "" if workload_name in WORKLOADS else workload_name)
    final = tuple(
        op if isinstance(op, str) else FinalOp(op[0], as_json(op[1], workload_name), bool(workload.is_read(*op)))
        for op in workload.final_reads
    )
    entry = ObjectEntry(name, workload.type, workload_name, tuple(workload.reads), final, workload.converges)
    if workload_name in MAELSTROM:  # a checker knows only the usual workload by its name
        return replace(entry, checker=str(workload.checker))
    if not is_reference(workload_name):
        return entry
    imported = any(value != getattr(PLAIN, key) for key, value in asdict(workload).items() if key not in _IN_PLANS)
    checker = workload.checker if isinstance(workload.checker, str) else ""
    return replace(entry, checker=checker, imported=imported, refusable=tuple(workload.refusable))


def checkers_named(names: Iterable[str], source: str = "") -> dict[str, Checker]:
    """Return the users' checkers among `names`.  The reference to a workload stands for the workload's checker."""
    checkers = {}
    for name in filter(is_reference, names):
        found = load(name, source, "checks")
        found = found.checker if isinstance(found, Workload) else found
        if isinstance(found, Checker):
            checkers[name] = found._replace(name=name)
        elif isinstance(found, Model):
            checkers[name] = checker_of_model(found, name)
        elif callable(found):
            checkers[name] = checker_of(found, name)
        else:
            raise BadInput(source, "checks", f"{name} is no function")
    return checkers


def fault_of(custom: Custom | CustomSpec, source: str = "", place: str = "faults") -> Fault:
    """Return the user's fault with its fields."""
    kind = load(custom.name, source, place)
    if not (isinstance(kind, type) and issubclass(kind, Fault)):
        raise BadInput(source, place, f"{custom.name} is no subclass of knhk.Fault")
    require(kind.start is not Fault.start, source, place, f"{custom.name} has no method start")
    return decode(custom.fields, kind, msgspec.convert, source=source, kind="a fault", under=place)
