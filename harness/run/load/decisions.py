"""Asks the correct nodes what they have decided, and records what is new.  `checkers.values.decisions` compares it.

A forked node may crash, stop, or overwrite its decision.  So the nodes are asked all through the run, and not only at
its end.  A node has at most one open question, and one that is down or silent is simply asked again later.  After the
heal the questions become rarer, because the wait for a recovery can be long.

The last question is repeated until each node has answered, and two nodes have shown the same height.  The history says
if a node still has not answered.  Only the checker knows whether that node should have.

A simulated class is also asked when it crashes or is killed.  An exception in a server's client only counts as no
answer, because the server may have been down.  A run that was stored without the offer replays without the questions.
"""

from __future__ import annotations

import json
from collections import defaultdict
from hashlib import blake2b
from typing import Any

from checkers.values.decisions import DECIDED, FAILED, MISSING
from harness.backends.backend import Answer, Backend, Op
from harness.plan.plan import Plan, byzantine_seats
from harness.run.after_heal.observer import PAUSES_IN_WAIT
from harness.run.load.survey import Survey
from harness.run.records.recorder import Recorder
from harness.run.tasks import Future, sleep, spawn
from harness.subjects.decisions import ACTION, CLIENT, Shown

QUESTION = Op("", "", ACTION, client=CLIENT)
LAST_TRIES = 3
VALUE_CHARACTERS_MAX = 200
"""The history has only the beginning of a longer value, and its hash."""


class Decisions:
    """It does nothing for a plan without `decisions_every_ns`."""

    def __init__(self, plan: Plan, backend: Backend, recorder: Recorder) -> None:
        self._plan, self._backend, self._recorder = plan, backend, recorder
        self._every_ns = plan.decisions_every_ns or 0
        byzantine = byzantine_seats(plan)
        self._nodes = [node for node in range(plan.electable) if node not in byzantine] if self._every_ns else []
        self._is_asking = False
        self._healed_at: int | None = None
        self._open: set[int] = set()
        self._latest: dict[int, list[Any]] = {}  # the last answer of each node that has answered
        self._recorded: defaultdict[int, dict[int, list[Any]]] = defaultdict(dict)  # by node and height, the values
        self._failed: set[int] = set()

    def start(self) -> None:
        if self._nodes:
            self._is_asking = True
            spawn(self._ask_now_and_then())

    def at_heal(self) -> None:
        """Ask before the heal can repair a fork.  A quiet time after it must have no requests."""
        self._ask_idle_nodes()
        self._healed_at = self._backend.now()
        if self._plan.quiet:
            self._is_asking = False

    async def finish(self, deadline_ns: int) -> None:
        self._is_asking = False
        errors = await self._ask(self._nodes)
        for _ in range(1, LAST_TRIES):
            if errors:
                await sleep(self._backend, min(self._every_ns, deadline_ns))
                errors = await self._ask(list(errors))
        until = self._backend.now() + deadline_ns
        answering = [node for node in self._nodes if node not in errors]
        while len(answering) > 1 and self._awaits_followers() and self._backend.now() < until:
            await sleep(self._backend, max(self._every_ns, deadline_ns // PAUSES_IN_WAIT))
            await self._ask(answering)
        for node, error in errors.items():
            self._tell(node, MISSING, {"error": error, "has_answered": node in self._latest})

    def take(self, node: int, shown: Shown) -> None:
        """Record what is new in an answer."""
        if node not in self._nodes:
            return
        if "problem" in shown:
            if node not in self._failed:
                self._failed.add(node)
                self._tell(node, FAILED, {"error": shown["problem"]})
            return
        pairs, earlier = shown["decisions"], self._latest.get(node, [])
        self._latest[node] = pairs
        if pairs[: len(earlier)] == earlier:  # most answers only go on where the last one ended
            pairs = pairs[len(earlier) :]
        new = []
        for height, value in pairs:
            values = self._recorded[node].setdefault(height, [])
            if value not in values:
                values.append(value)
                new.append([height, _shortened(value)])
        if new:
            self._tell(node, DECIDED, {"decisions": new})

    def _awaits_followers(self) -> bool:
        """Whether a node has decided something, and no two nodes have shown the same height."""
        heights = [height for of_node in self._recorded.values() for height in of_node]
        return bool(heights) and len(set(heights)) == len(heights)

    async def _ask_now_and_then(self) -> None:
        while self._is_asking:
            since_heal_ns = 0 if self._healed_at is None else self._backend.now() - self._healed_at
            await sleep(self._backend, max(self._every_ns, since_heal_ns // PAUSES_IN_WAIT))
            if self._is_asking:
                self._ask_idle_nodes()

    def _ask_idle_nodes(self) -> None:
        self._ask([node for node in self._nodes if node not in self._open])

    def _ask(self, nodes: list[int]) -> Future[dict[int, str]]:
        """Return the error of each node that has not answered."""
        errors: Future[dict[int, str]] = Future()

        def answered(node: int, answer: Answer) -> None:
            self._open.discard(node)
            if answer.outcome == "ok":
                self.take(node, answer.value)
            elif answer.breaks_contract:
                self.take(node, {"problem": answer.error})

        def done(answers: dict[int, Answer]) -> None:
            errors.set({node: str(answer.error) for node, answer in sorted(answers.items()) if answer.outcome != "ok"})

        if not nodes:
            errors.set({})
            return errors
        timeout_ns = self._plan.operation_timeout_ns
        Survey(
            self._backend, nodes, QUESTION, timeout_ns=timeout_ns, started=self._open.add, answered=answered, done=done
        )
        return errors

    def _tell(self, node: int, name: str, data: dict[str, Any]) -> None:
        now = self._backend.now()
        self._recorder.node(node, name, now, now, 0, data)


def _shortened(value: Any) -> Any:
    text = json.dumps(value, sort_keys=True, ensure_ascii=False)
    if len(text) <= VALUE_CHARACTERS_MAX:
        return value
    return f"{text[: VALUE_CHARACTERS_MAX // 2]}... with the hash {blake2b(text.encode(), digest_size=8).hexdigest()}"
