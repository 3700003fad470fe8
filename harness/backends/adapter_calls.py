"""How the harness calls the clients of a server's adapter, on real nodes and in virtual time alike."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any, NamedTuple

from msgspec.structs import replace

from checkers import client_errors
from faults.kinds.join import Join
from harness.backends.backend import Answer, Op
from harness.plan.custom import workload_of
from harness.plan.method_calls import CALL_SECONDS, is_method_call
from harness.plan.plan import SCRIPT_SHOWS, Plan, nodes_under
from harness.plan.workloads import BY_TYPE
from harness.plan.workloads.workload import Workload
from harness.subjects.adapter import LISTENS
from harness.subjects.adapter.adapter import JOIN, Host, WrongAdapter, arguments_of
from harness.subjects.adapter.results import checked, has_result
from harness.subjects.subject import Subject, first_reads

HARNESS = "(harness)"
"""The client that makes the calls which are not in the history."""
OBSERVER = "observer"
"""The harness's own client, whose requests are in the history."""
ATTEMPT_SECONDS, ATTEMPT_EVERY_S = 10.0, 0.1
START_SECONDS = 60.0
"""The time that the process of clients has to import the adapter."""
GRACE_SECONDS = 1.0
"""The process ends a call at its time-out, unless an async method blocks the event loop."""
NO_ANSWER = ("info", client_errors.NO_ANSWER)
NOT_RUNNING = Answer("fail", error=client_errors.NOT_RUNNING)


class Call(NamedTuple):
    """A call of a client's method.  Without `result`, the answer has False or no value."""

    client: str
    action: str
    arguments: list[Any]
    timeout_s: float
    result: bool
    key_type: str = ""


def declared(op: Op, workload: Workload) -> Op:
    """Return `op` with what a backend must know of its workload.  A bundled type is always called in the same way."""
    of, action = BY_TYPE.get(op.type, workload), op.action
    op = replace(op, nameless=True) if of.nameless else op
    return replace(op, spread=action in of.spread, void=action in of.void, refusable=action in of.refusable)


def call_of(op: Op, host: Host | None, timeout_s: float) -> Call:
    """Only an operation without an object needs `host`."""
    client = op.client.partition(".")[0]
    if is_method_call(op.action):
        timeout_s = max(timeout_s, CALL_SECONDS)
    return Call(client, op.action, arguments_of(op, host), timeout_s, has_result(op), op.type)


def checked_answer(op: Op, answer: Answer, host: Host | None, adapter: Path) -> Answer:
    """Return the answer as the history has it.  Raises WrongAdapter."""
    if answer.outcome != "ok":
        return answer
    try:
        return Answer("ok", checked(op, answer.value, host), took_ns=answer.took_ns)
    except WrongAdapter as error:
        raise WrongAdapter(f"{adapter.name}: {error}") from None


def problem_of(method: str, answer: Answer) -> str | None:
    """Return one line if an optional method has raised an exception or returned False."""
    name = "join" if method == JOIN else method
    if answer.value is False:
        return f"{name} returned False"
    return answer.error and f"{name}: {answer.error}"


def as_at_start(plan: Plan) -> Plan:
    """Return a plan with calls of methods as its script began it, so that a replay starts the nodes in the same way."""
    if plan.shows == SCRIPT_SHOWS and any(is_method_call(operation.action) for operation in plan.operations):
        return replace(plan, objects=(), operations=())
    return plan


def ready_reads(plan: Plan, subject: Subject) -> list[Op]:
    """Return the reads by which a node shows that it is ready, if its client has no method `ready`."""
    return [
        Op(entry.name, entry.type, op.action, op.value, client=HARNESS, nameless=workload_of(entry).nameless)
        for entry, op in first_reads(as_at_start(plan), subject)
    ]


def ready_action(subject: Subject) -> str:
    """Return the action by which a node shows that it is ready, if there is neither a method `ready` nor a read."""
    return "members" if subject.types or "members" in subject.offers else LISTENS


def first_nodes(plan: Plan) -> list[int]:
    """Return the nodes that start with the run."""
    return [node for node in range(plan.cluster.nodes) if node not in nodes_under(Join, plan.faults)]


def idle_nodes(plan: Plan) -> set[int]:
    """Return the nodes whose role serves no operations."""
    return {node for role in plan.roles if not role.serves for node in role.nodes}


def nodes_to_set_up(present: Iterable[int], idle: set[int], subjects: Mapping[int, Subject]) -> list[int]:
    """Each adapter's `setup` is called on one of its nodes: the first that serves, if there is one."""
    firsts: dict[Path, int] = {}
    for node in sorted(present, key=idle.__contains__):
        firsts.setdefault(subjects[node].adapter_file, node)
    return sorted(firsts.values())
