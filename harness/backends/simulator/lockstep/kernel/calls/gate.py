"""Carries out the tables of `decisions/` for a held call, before its handler sees it."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping
from functools import partial

from harness.backends.simulator.lockstep.kernel.abi import name_of
from harness.backends.simulator.lockstep.kernel.calls.newer_flags import add_newer_flags
from harness.backends.simulator.lockstep.kernel.calls.table import HANDLERS, OPERATION_HANDLERS, Handler
from harness.backends.simulator.lockstep.kernel.decisions.by_call import BY_CALL, UNKNOWN
from harness.backends.simulator.lockstep.kernel.decisions.by_flag import BY_FLAG
from harness.backends.simulator.lockstep.kernel.decisions.rows import Flags, Operations, Row, Way
from harness.backends.simulator.lockstep.kernel.process import Thread
from harness.backends.simulator.lockstep.kernel.seccomp import KERNEL
from harness.backends.simulator.lockstep.kernel.stuck import refuse
from harness.backends.simulator.lockstep.kernel.tree import Tree


def all_handlers(of_the_machine: Mapping[int, Handler]) -> dict[int, Handler]:
    """Return a handler for each number.  Those of the machine replace ours."""
    handlers: dict[int, Handler] = defaultdict(lambda: _without_handler)
    for number, handler in {**HANDLERS, **of_the_machine}.items():
        handlers[number] = handler
    for number, table in BY_FLAG.items():
        handler = handlers.get(number, _let_pass)
        if isinstance(table, Flags):
            handlers[number] = partial(_check_flags, table, handler)
        else:
            handlers[number] = _by_operation(table, handler)
    add_newer_flags(handlers)
    return handlers


def _let_pass(tree: Tree, thread: Thread) -> int:
    return KERNEL


def _without_handler(tree: Tree, thread: Thread) -> int:
    return _turn_down(tree, BY_CALL.get(thread.number, UNKNOWN), name_of(thread.number))


def _check_flags(table: Flags, handler: Handler, tree: Tree, thread: Thread) -> int:
    flag = table.obstacle_in(thread.arguments)
    if flag is None:
        return handler(tree, thread)
    return _turn_down(tree, flag.row, f"{name_of(thread.number)}({flag.name})")


def _by_operation(table: Operations, handler: Handler) -> Handler:
    place, mask = table.place, table.mask
    by_value = {
        value: OPERATION_HANDLERS.get(name, handler)
        for value, (name, row) in table.choices.items()
        if not row.is_obstacle
    }

    def check_operation(tree: Tree, thread: Thread) -> int:
        chosen = by_value.get(thread.arguments[place] & mask)
        if chosen is not None:
            return chosen(tree, thread)
        name, row = table.choice_in(thread.arguments)
        return _turn_down(tree, row, f"{name_of(thread.number)}({name})")

    return check_operation


def _turn_down(tree: Tree, row: Row, name: str) -> int:
    if row.way is Way.REFUSED:
        raise refuse(row.why)
    assert row.way is Way.ABSENT, f"{name} has no handler"
    tree.note_absent(name)
    return -row.error
