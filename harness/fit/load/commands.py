"""Replaces the load of a plan by the subject's test commands, if the subject has any.

A *test command* is a user's program that sends its own requests and checks the answers.  The commands are grouped in
*templates*, and each run uses one template (see `harness.plan.commands`).  The campaign's rates were written for single
requests, so the commands run at their own rate.  `plan_for` applies this step to every plan.
"""

from __future__ import annotations

from typing import Any

from msgspec.structs import replace

from faults.streams import stream
from harness.plan.commands import draw_ends, draw_load, draw_template
from harness.plan.limits import SECOND
from harness.plan.plan import Plan, PlannedOperation
from harness.subjects.subject import Subject

TIMEOUT_S = 60.0
"""How long a command may take, unless the subject file has `timeout_s`."""


def with_command_load(plan: Plan, subject: Subject, *, may_fit: bool, slowdown: float = 1.0) -> Plan:
    """Return the plan with one operation for each start of a command.

    The plan's only object is the drawn template, and the action of an operation is the name of its command.  `may_fit`
    allows changes to the campaign's checks.  `slowdown` multiplies the pauses between commands.
    """
    if not (subject.test_commands and plan.objects and all(map(subject.has, plan.objects))):
        return plan
    random = stream(plan.seed, "commands", plan.campaign)
    template = draw_template(subject.test_commands, random)
    entry = replace(plan.objects[0], name=template[0].template)
    operations = tuple(
        PlannedOperation(id, at_ns, client, command.node, entry.name, entry.type, command.name, closed=True)
        for id, (at_ns, client, command) in enumerate(draw_load(template, plan.load_ns, random, slowdown=slowdown))
    )
    checks = plan.checks
    if may_fit:  # one command may send any number of requests, so a minimum number of answers means nothing
        checks = tuple(replace(check, options=_without_min_answers(check.options)) for check in checks)
    timeout_s = subject.timeout_s or TIMEOUT_S
    rate_text = "their own rate" if slowdown == 1 else "a lower rate, because each is costly"
    note = f"the test commands of {entry.name} are the load, at {rate_text}; each may take {timeout_s:g} s"
    return replace(
        plan,
        objects=(entry,),
        operations=operations,
        checks=checks,
        commands=draw_ends(template, random),
        operation_timeout_ns=int(timeout_s * SECOND),
        fitted=(*plan.fitted, note),
    )


def _without_min_answers(options: dict[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in options.items() if name not in ("writes_min", "reads_min")}
