"""Makes a failed run short enough to read.

Hypothesis knows only the seed of a long run, so it cannot shrink it.  This module edits the steps.  It plays each
edited script, and keeps it if it breaks the law and is simpler.  Any script can be played:

- A step that has become impossible is left out, such as the arrival of a message that is no longer sent.
- A request that is no longer offered becomes the nearest one with the same action.
- At the end, all replicas learn everything.  So an edit can delete deliveries, and those that matter come back.

The edits are tried in turn until none helps, or until the limit of work or time.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from itertools import permutations

from checkers.laws.errors import LawBroken, Untested
from checkers.laws.member import Member, Message, SyncMessage
from checkers.laws.mesh import Mesh
from checkers.laws.offers import Choice, choose
from checkers.laws.script import NAMES, Script, Step
from checkers.laws.search import Search

__tracebackhide__ = True  # pytest shows the script of a run, and not this module
STEPS_MAX = 150_000
"""The most steps in all scripts that are played."""
SECONDS_MAX = 300.0
"""Only for a type that nearly hangs.  The steps end the search of any other type, at the same place on each machine."""
PAIRS_UP_TO = 30
"""In a script of so many steps, each pair of steps is deleted."""
_BY_PLACE = object()
"""Stands for the request of an edited choice, so that its place decides."""


def shrink(search: Search, broken: LawBroken) -> LawBroken:
    """Return the simplest failure that was found."""
    shrinker = _Shrinker(search, broken)
    replayed = shrinker.play(broken.script)
    if replayed is None:
        broken.add_note("This script did not fail again. Does the type read a clock or draw random numbers?")
        return broken
    if _follows_from(replayed, broken):
        broken.add_note("The script is not shrunk, because after this error the type failed much earlier in it.")
        return broken
    shrinker.best = replayed
    shrinker.run()
    for hint in shrinker.best.hints:
        shrinker.best.add_note(hint)
    return shrinker.best


def _follows_from(replayed: LawBroken, first: LawBroken) -> bool:
    """Whether the first error has damaged something that all replicas share, as a panic can."""
    is_other_error = first.__cause__ is not None and str(replayed.__cause__) != str(first.__cause__)
    return is_other_error and 2 * len(replayed.script.steps) < len(first.script.steps)


class _Shrinker:
    def __init__(self, search: Search, broken: LawBroken) -> None:
        self.best = broken
        self._search = search
        self._states_first = True
        self._steps_left = STEPS_MAX
        self._until = search.clock.elapsed() + SECONDS_MAX

    def run(self) -> None:
        rounds_without_gain = 0
        while rounds_without_gain < 2 and not self._is_over():
            before = self.best
            self._apply(_without_deliveries)
            self._apply(_with_fewer_replicas)
            self._delete_steps()
            self._apply(_with_a_whole_exchange)
            for edits in (_without_a_request, _with_lower_places, _without_two_steps, _renumbered):
                self._apply(edits)
            rounds_without_gain = rounds_without_gain + 1 if self.best is before else 0
            self._states_first = not self._states_first

    def _delete_steps(self) -> None:
        """Delete half of the steps, then quarters, and so on."""
        width = len(self.best.script.steps) // 2
        while width and not self._is_over():
            end = len(self.best.script.steps)
            while end > 0:
                size, steps = self.best.script
                begin = max(0, end - width)
                self._keeps(Script(size, steps[:begin] + steps[end:]))
                end = min(begin, len(self.best.script.steps))
            width //= 2

    def _apply(self, edits: Callable[[Script], Iterator[Script]]) -> None:
        """Take the first edit that helps, and begin again."""
        has_helped = True
        while has_helped:
            has_helped = False
            for script in edits(self.best.script):
                has_helped = self._keeps(script)
                if has_helped or self._is_over():
                    break

    def _keeps(self, script: Script) -> bool:
        if self._is_over():
            return False
        broken = self.play(script)
        if broken is None or _complexity(broken.script) >= _complexity(self.best.script):
            return False
        self.best = broken
        return True

    def _is_over(self) -> bool:
        return self._steps_left <= 0 or self._search.clock.elapsed() >= self._until

    def play(self, script: Script) -> LawBroken | None:
        self._search.clock.show(1.0, f"shrinking a failure of {len(self.best.script.steps)} steps")
        self._steps_left -= len(script.steps) + 1
        try:
            mesh = self._search.mesh(script.size)
            messages: dict[int, Message | SyncMessage | None] = {}
            for step in script.steps:
                _take(mesh, step, messages)
            mesh.settle(states_first=self._states_first)
        except LawBroken as broken:
            return broken
        except Untested:
            self._steps_left = 0  # the failure that is known must not be lost
        return None


def _take(mesh: Mesh, step: Step, messages: dict[int, Message | SyncMessage | None]) -> None:
    """Take the step if it is possible.  `messages` has what was sent, by the numbers in the script."""
    at = mesh.members[step.at]
    message = messages.get(step.message)
    answer = None
    if step.choice is not None:
        if choice := _nearest(mesh, at, step.choice):
            messages[step.message] = mesh.do(at, choice.request, choice)
    elif step.peer is not None:
        messages[step.message] = getattr(at, step.method)(mesh.members[step.peer]) if step.peer != step.at else None
    elif step.method == "hear":
        if isinstance(message, Message) and mesh.may_hear(at, message):
            answer = at.hear(message)
    elif step.method == "receive":
        if isinstance(message, SyncMessage) and message.receiver == at.number:
            at.receive(message)
    elif step.method == "requests":
        at.requests(int(step.argument))
    elif step.method == "tell" and mesh.can_tell(at):
        messages[step.message] = at.tell()
    elif step.method == "restart" and mesh.can_restart(at):
        answer = at.restart()
    elif step.method == "settle":
        mesh.settle()
    if step.answer is not None:
        messages[step.answer] = answer


def _nearest(mesh: Mesh, at: Member, choice: Choice) -> Choice | None:
    offers = mesh.offers(at, choice.fresh)
    requests = offers.get(choice.action)
    if requests is None:
        return None
    place = requests.index(choice.request) if choice.request in requests else choice.place
    return choose(offers, choice.action, place, choice.fresh)


def _complexity(script: Script) -> tuple[int, ...]:
    choices = [step.choice for step in script.steps if step.choice]
    places = sum(choice.place for choice in choices)
    return len(choices), len(script.steps), script.size, places, sum(choice.fresh for choice in choices)


def _without_deliveries(script: Script) -> Iterator[Script]:
    """Keep only the requests, of all replicas or of one."""
    requests = [step for step in script.steps if step.choice]
    yield Script(script.size, requests)
    for at in range(script.size):
        yield Script(script.size, [step for step in requests if step.at == at])


def _with_fewer_replicas(script: Script) -> Iterator[Script]:
    """Delete a replica with its steps, or give its steps to another one."""
    if script.size <= 2:
        return
    for gone in reversed(range(script.size)):
        steps = [step for step in script.steps if gone not in (step.at, step.peer)]
        yield Script(script.size - 1, _closing_gap(steps, gone))
    for gone, heir in permutations(range(script.size), 2):
        steps = _with_numbers(script.steps, {gone: heir})
        yield Script(script.size - 1, _closing_gap(steps, gone))


def _closing_gap(steps: list[Step], gone: int) -> list[Step]:
    return _with_numbers(steps, {number: number - 1 for number in range(gone + 1, len(NAMES))})


def _with_numbers(steps: list[Step], numbers: dict[int, int]) -> list[Step]:
    """Give the steps of some replicas to others."""
    changed = []
    for step in steps:
        peer = None if step.peer is None else numbers.get(step.peer, step.peer)
        changed.append(step._replace(at=numbers.get(step.at, step.at), peer=peer))
    return changed


def _with_a_whole_exchange(script: Script) -> Iterator[Script]:
    """Replace one message of a sync protocol, which has two lines, by an exchange to the end."""
    for index, step in enumerate(script.steps):
        if step.method == "send":
            exchange = Step("sync", step.at, peer=step.peer)
            yield Script(script.size, [*script.steps[:index], exchange, *script.steps[index + 1 :]])


def _without_a_request(script: Script) -> Iterator[Script]:
    """Delete a request, and move the later ones that lie behind it.  In a text, they then hit the same letters."""
    for index, deleted in enumerate(script.steps):
        if deleted.choice is None:
            continue
        for shift in (-1, 1):
            later = [_shifted(step, deleted.choice.place, shift) for step in script.steps[index + 1 :]]
            yield Script(script.size, script.steps[:index] + later)


def _shifted(step: Step, behind: int, shift: int) -> Step:
    if step.choice is None or step.choice.place <= behind:
        return step
    return _at_place(step, step.choice, step.choice.place + shift)


def _at_place(step: Step, choice: Choice, place: int) -> Step:
    return step._replace(choice=choice._replace(place=place, request=_BY_PLACE))


def _with_lower_places(script: Script) -> Iterator[Script]:
    steps = script.steps
    yield Script(script.size, [_at_place(step, step.choice, 0) if step.choice else step for step in steps])
    for index, step in enumerate(steps):
        if step.choice is not None and step.choice.place:
            for place in sorted({0, step.choice.place - 1}):
                yield Script(script.size, [*steps[:index], _at_place(step, step.choice, place), *steps[index + 1 :]])


def _without_two_steps(script: Script) -> Iterator[Script]:
    """Some steps cancel each other, such as an insert and its delete."""
    steps = script.steps
    if len(steps) > PAIRS_UP_TO:
        return
    for second in range(len(steps)):
        for first in range(second):
            yield Script(script.size, steps[:first] + steps[first + 1 : second] + steps[second + 1 :])


def _renumbered(script: Script) -> Iterator[Script]:
    """Count `fresh` from 0 again, so that the script has small numbers or the first letters."""
    steps, fresh = [], 0
    for step in script.steps:
        if step.choice is not None:
            step = step._replace(choice=step.choice._replace(fresh=fresh, request=_BY_PLACE))
            fresh += 1
        steps.append(step)
    yield Script(script.size, steps)
