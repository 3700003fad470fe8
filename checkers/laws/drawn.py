"""Runs of which Hypothesis draws each step.  It prefers simple and repeated choices, and varies earlier runs.

A run is drawn before it begins.  So the draws do not depend on the type, which may itself draw random numbers.
"""

from __future__ import annotations

from typing import NamedTuple

from hypothesis import strategies as st

from checkers.laws.dice import Dice
from checkers.laws.mesh import Member, Mesh, Message
from checkers.laws.offers import each_choice

__tracebackhide__ = True  # pytest shows the script of a run, and not this module
STATES_JOINED = 4
"""The most former states that new replicas hear at the end of a run."""
KINDS = ("request",) * 4 + ("state", "message", "message", "restart")


class DrawnStep(NamedTuple):
    """`at` and `option` count round and round, through the replicas and through what the step could take."""

    kind: str
    at: int
    option: int


class DrawnRun(NamedTuple):
    size: int
    steps: list[DrawnStep]
    seed: int
    """Decides in which order new replicas hear everything at the end."""


def drawn_runs(replicas: int, steps: int) -> st.SearchStrategy[DrawnRun]:
    byte = st.integers(0, 255)
    step = st.builds(DrawnStep, st.sampled_from(KINDS), st.integers(0, replicas - 1), byte)
    # Without a least size, most lists would be no longer than the short runs.
    some_steps = st.lists(step, min_size=min(steps // 2, 10), max_size=steps)
    return st.builds(DrawnRun, st.integers(2, replicas), some_steps, byte)


def play(mesh: Mesh, run: DrawnRun) -> None:
    """Take the steps, in which messages may arrive late, repeatedly, or only at the end."""
    dice = Dice(run.seed)
    states: dict[int, Message] = {}
    for step in run.steps:
        at = mesh.members[step.at % run.size]
        _take_step(mesh, at, step)
        if at.known not in states and mesh.can_tell(at):
            states[at.known] = at.tell()
    mesh.check()
    if mesh.messages:
        hear_all(mesh, mesh.join(), dice.shuffled(mesh.messages))
    mesh.settle()
    hear_in_two_orders(mesh, dice.shuffled(list(states.values())[-STATES_JOINED:]))
    if mesh.kind.hear_returns_updates:
        mesh.settle()  # the new replicas may have made updates


def _take_step(mesh: Mesh, at: Member, step: DrawnStep) -> None:
    if step.kind == "request":
        fresh = mesh.request_count
        if choices := each_choice(mesh.offers(at, fresh), fresh):
            choice = choices[step.option % len(choices)]
            mesh.do(at, choice.request, choice)
    elif step.kind == "restart":
        if mesh.can_restart(at):
            at.restart()
    else:
        others = [other for other in mesh.members if other is not at and mesh.can_tell(other)]
        messages = [message for message in mesh.messages if mesh.may_hear(at, message)]
        if others and (step.kind == "state" or not messages):
            at.hear(others[step.option % len(others)].tell())
        elif messages:
            at.hear(messages[step.option % len(messages)])


def hear_in_two_orders(mesh: Mesh, states: list[Message]) -> None:
    """Let two new replicas merge the states, from the first and from the last."""
    if states:
        hear_all(mesh, mesh.join(), states)
        hear_all(mesh, mesh.join(), states[::-1])


def hear_all(mesh: Mesh, at: Member, messages: list[Message]) -> None:
    """Deliver each message once, in this order.  If the type needs that, earlier messages are delivered before it."""
    waiting = {message.number: message for message in sorted(messages, key=lambda message: message.number)}
    for message in messages:
        due = [message]
        if lacking := message.waits_for & ~at.known:
            due[:0] = [earlier for earlier in waiting.values() if earlier.tells & lacking]
        for next_message in due:
            if waiting.pop(next_message.number, None) and mesh.may_hear(at, next_message):
                at.hear(next_message)
