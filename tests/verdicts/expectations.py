"""The right result of each cell.  It follows from what the manual promises, and never from what a sweep prints."""

from __future__ import annotations

from typing import Literal, NamedTuple

from verdicts.cell import MAY_BE_FRESH, SYSTEMS, Cell, Defect
from verdicts.program.defects import OF_SERVICES
from verdicts.program.machines import READS, WITHOUT_KEY, actions_of
from verdicts.variations import VARIATIONS

OF_KEYS = ("key", "key-writes")
OF_WRITES = ("writes", "key-writes")
SHARES = ("most", "few")
COUNTS_EACH_WRITE = ("gcounter", "pncounter", "queue", "log", "list-append", "job-queue")
IDEMPOTENT = ("gset", "twopset", "unique-ids")


class Expectation(NamedTuple):
    """A broken subject is never green.  A correct one is green, at the latest after following the printed advice."""

    subject: Literal["broken", "correct", "no cell"]
    reason: str


def broken(reason: str) -> Expectation:
    return Expectation("broken", reason)


def correct(reason: str) -> Expectation:
    return Expectation("correct", reason)


def no_cell(reason: str) -> Expectation:
    return Expectation("no cell", reason)


def expectation_of(cell: Cell) -> Expectation:
    if cell.defect is None:
        if VARIATIONS[cell.variation].needs_peers and not SYSTEMS[cell.system].has_peers:
            return no_cell("a single node calls nobody")
        if VARIATIONS[cell.variation].with_large and SYSTEMS[cell.system].has_peers:
            return no_cell("large campaigns take minutes, and were written for several nodes")
        if VARIATIONS[cell.variation].only not in (None, (cell.system, cell.type)):
            return no_cell("the variation is written for another system or type")
        if VARIATIONS[cell.variation].only and cell.is_fresh:
            return no_cell("one cell of such a variation is enough")
        if promise := VARIATIONS[cell.variation].breaks:
            return broken(promise)
        return correct("a variation keeps each promise")
    if reason := _why_it_cannot_strike(cell, cell.defect):
        return no_cell(reason)
    return BY_SYMPTOM[cell.defect.symptom](cell, cell.defect)


def _why_it_cannot_strike(cell: Cell, defect: Defect) -> str:
    actions = actions_of(cell.type)
    if defect.scope == "first" and (defect.symptom not in ("accept", "repeat") or defect.onset != "restart"):
        return "one request after a restart is the scope of what a node forgets"
    if defect.onset == "minute" and (cell.type, cell.is_fresh, defect.scope) != ("gset", False, "all"):
        return "only long campaigns reach this onset, so one type and scope stand for all"
    if (cell.system == "services") != (defect.onset in OF_SERVICES):
        return "only the services use HTTP and names, and the tiers stand for them under the other faults"
    needs_peers = defect.scope == "node" or defect.onset in ("partition", "reset")
    if needs_peers and not SYSTEMS[cell.system].has_peers:
        return "a single node has no peers"
    if defect.scope in OF_KEYS and "txn" not in actions and set(actions) <= set(WITHOUT_KEY):
        return "the type has no keys"
    if defect.scope == "action" and len(actions) == 1:
        return "the only action is all requests"

    hit = [defect.action] if defect.action else actions
    hits_writes = not set(hit) <= set(READS)
    hits_reads = not {"read", "effects"}.isdisjoint(hit) and defect.scope not in OF_WRITES
    if not hits_writes and (defect.scope in OF_WRITES or defect.symptom in ("drop", "twice", "undo")):
        return "it needs a write"
    if not hits_reads and defect.symptom in ("stale", "lag"):
        return "it needs a read"
    return ""


def _without_service(cell: Cell, defect: Defect) -> Expectation:
    """The request is refused, raises or hangs."""
    if defect.scope in SHARES:
        return _with_partial_service(cell, defect)
    if defect.scope in OF_KEYS:
        return broken("recovery repeats each action on the keys that the load has used")
    if defect.onset != "start":
        return broken("after the heal, each node that has served must serve each action again")
    if defect.scope != "node":
        return broken("each action must succeed")
    if SYSTEMS[cell.system].serving_nodes > 2:
        return broken("a node must serve if two others of its role serve side by side")
    if defect.symptom == "refuse":
        return no_cell("one of two nodes may be a follower, which may refuse")
    return broken("a follower may refuse, but must not raise or hang")


def _with_partial_service(cell: Cell, defect: Defect) -> Expectation:
    if defect.symptom == "refuse":
        if defect.scope == "few":
            return correct("without a budget, a system may refuse some requests")
        return no_cell("so many refusals break no promise, but may leave too little evidence")
    if defect.scope == "few":
        return no_cell("only a large share of errors is ruled out")
    return broken("without a fault, also after the heal, a large share of errors makes the result unknown")


def _dropped(cell: Cell, defect: Defect) -> Expectation:
    if cell.type == "lease" and defect.action == "release":
        return no_cell("a lease ends by itself")
    return broken("an acknowledged write must take effect")


def _undone(cell: Cell, defect: Defect) -> Expectation:
    if cell.type not in ("mvregister", "lwwregister", "ewflag") or defect.scope == "action":
        return no_cell("the earlier write need not change anything")
    return broken("a write that has ended cannot replace a later one")


def _accepted(cell: Cell, defect: Defect) -> Expectation:
    if cell.type not in ("register", "lock", "lease") or defect.action in ("read", "write"):
        return no_cell("nothing is refused")
    if cell.type == "lease" and defect.action == "release":
        return no_cell("a client cannot tell whether it still had the lease")
    return broken("a cas from another value, a second holder and a stale holder's write must be refused")


def _repeated_answer(cell: Cell, defect: Defect) -> Expectation:
    if cell.type != "unique-ids":
        return no_cell("only ids are promised to differ")
    return broken("no id is handed out twice")


def _done_twice(cell: Cell, defect: Defect) -> Expectation:
    if cell.type in COUNTS_EACH_WRITE:
        return broken("each write must take effect once")
    if cell.type in IDEMPOTENT:
        return correct("the second time changes nothing that a client can see")
    return no_cell("the second time shows only if another write comes between the two, or the type allows it")


def _stale_for_ever(cell: Cell, defect: Defect) -> Expectation:
    if _must_be_fresh(cell):
        return broken("a linearizable read sees each write that has ended")
    if cell.type == "log":
        return no_cell("a poll may be stale, and the load has no other read")
    if defect.scope in SHARES:
        return no_cell("the type allows stale reads, and a repeated read is fresh")
    return broken("reads must converge to the acknowledged writes")


def _stale_for_a_moment(cell: Cell, defect: Defect) -> Expectation:
    if _must_be_fresh(cell):
        return broken("a linearizable read sees each write that has ended")
    if cell.type in (*MAY_BE_FRESH, "owned-keys", "job-queue"):
        return correct("reads may be stale until the deadline after the heal")
    return no_cell("a node may have to read its own writes")


def _must_be_fresh(cell: Cell) -> bool:
    return cell.is_fresh or cell.type == "register"


BY_SYMPTOM = {
    "refuse": _without_service,
    "raise": _without_service,
    "hang": _without_service,
    "drop": _dropped,
    "twice": _done_twice,
    "undo": _undone,
    "accept": _accepted,
    "repeat": _repeated_answer,
    "stale": _stale_for_ever,
    "lag": _stale_for_a_moment,
}
