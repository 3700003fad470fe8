"""Polls the nodes of a consensus protocol for their decisions, and records the new ones in the history.

A *decision* is a pair of a height, which is a position in the log or chain, and a value.  Two correct nodes that decide
different values at one height have *forked*. `checkers.values.decisions` looks for that.  Byzantine nodes are not
asked.

A node that has forked may later crash, stop or overwrite its decision.  So the runner polls throughout the run, and not
only at its end.  A node has at most one poll in flight, and a node that is down or silent is simply asked again later.
After the heal the polls become less frequent, because the wait for recovery can be long.

At the end, `finish` retries the nodes that do not answer, and waits until two nodes have reported the same height, so
that there is something to compare.  The history names each node that still has not answered.  Only the checker knows
whether it should have.

A simulated Python class also reports its decisions when it crashes or is killed.  An exception in a server's client
only counts as no answer, because the server may have been down.  A plan that was stored before the subject offered its
decisions replays without polls.
"""

from __future__ import annotations

import json
from collections import defaultdict
from hashlib import blake2b
from typing import Any

from checkers.values.decisions import DECIDED, FAILED, MISSING
from harness.backends.backend import Answer, Backend, Op
from harness.plan.plan import Plan, byzantine_seats
from harness.run.after_heal.observer import BACKOFF_DIVISOR
from harness.run.load.survey import Survey
from harness.run.records.recorder import Recorder
from harness.run.tasks import Future, sleep, spawn
from harness.subjects.decisions import ACTION, CLIENT, Shown

DECISIONS_REQUEST = Op("", "", ACTION, client=CLIENT)
LAST_TRIES = 3
"""How many times a node is asked at the end of the run before it counts as missing."""
VALUE_CHARACTERS_MAX = 200
"""A value with a longer JSON text is recorded as the start of that text and a hash."""


class Decisions:
    """Polls the correct nodes during one run.  It does nothing if the plan has no `decisions_every_ns`."""

    def __init__(self, plan: Plan, backend: Backend, recorder: Recorder) -> None:
        self._plan, self._backend, self._recorder = plan, backend, recorder
        self._every_ns = plan.decisions_every_ns or 0
        byzantine = byzantine_seats(plan)
        # `plan.electable` is the number of nodes that take part in consensus.  They are the cluster's first nodes.
        self._nodes = [node for node in range(plan.electable) if node not in byzantine] if self._every_ns else []
        self._is_polling = False
        self._healed_at: int | None = None
        self._in_flight: set[int] = set()
        self._last_answers: dict[int, list[Any]] = {}  # the last answer of each node that has answered
        self._recorded: defaultdict[int, dict[int, list[Any]]] = defaultdict(dict)  # by node and height, the values
        self._nodes_with_problem: set[int] = set()

    def start(self) -> None:
        """Start polling in the background."""
        if self._nodes:
            self._is_polling = True
            spawn(self._poll())

    def at_heal(self) -> None:
        """Poll once more just before the heal, after which the nodes might resolve a fork and so hide it.

        If the plan demands a time without requests after the heal (`quiet`), stop polling.
        """
        self._ask_idle_nodes()
        self._healed_at = self._backend.now()
        if self._plan.quiet:
            self._is_polling = False

    async def finish(self, deadline_ns: int) -> None:
        """Stop polling, collect the last decisions, and record the nodes that do not answer."""
        self._is_polling = False
        errors = await self._ask(self._nodes)
        for _ in range(1, LAST_TRIES):
            if errors:
                await sleep(self._backend, min(self._every_ns, deadline_ns))
                errors = await self._ask(list(errors))
        until = self._backend.now() + deadline_ns
        answering = [node for node in self._nodes if node not in errors]
        while len(answering) > 1 and self._lacks_common_height() and self._backend.now() < until:
            await sleep(self._backend, max(self._every_ns, deadline_ns // BACKOFF_DIVISOR))
            await self._ask(answering)
        for node, error in errors.items():
            self._record(node, MISSING, {"error": error, "has_answered": node in self._last_answers})

    def take(self, node: int, shown: Shown) -> None:
        """Record the decisions in a node's answer that are not yet recorded.

        `shown` is {"decisions": [[height, value], ...]}, or {"problem": text} if the answer was malformed.  Only the
        first problem of each node is recorded.
        """
        if node not in self._nodes:
            return
        if "problem" in shown:
            if node not in self._nodes_with_problem:
                self._nodes_with_problem.add(node)
                self._record(node, FAILED, {"error": shown["problem"]})
            return
        pairs, earlier = shown["decisions"], self._last_answers.get(node, [])
        self._last_answers[node] = pairs
        if pairs[: len(earlier)] == earlier:  # most answers only extend the previous one
            pairs = pairs[len(earlier) :]
        new_decisions = []
        for height, value in pairs:
            values = self._recorded[node].setdefault(height, [])
            if value not in values:
                values.append(value)
                new_decisions.append([height, _shorten(value)])
        if new_decisions:
            self._record(node, DECIDED, {"decisions": new_decisions})

    def _lacks_common_height(self) -> bool:
        """Return whether there are decisions, but no height that two nodes have reported."""
        heights = [height for of_node in self._recorded.values() for height in of_node]
        return bool(heights) and len(set(heights)) == len(heights)

    async def _poll(self) -> None:
        while self._is_polling:
            since_heal_ns = 0 if self._healed_at is None else self._backend.now() - self._healed_at
            await sleep(self._backend, max(self._every_ns, since_heal_ns // BACKOFF_DIVISOR))
            if self._is_polling:
                self._ask_idle_nodes()

    def _ask_idle_nodes(self) -> None:
        self._ask([node for node in self._nodes if node not in self._in_flight])

    def _ask(self, nodes: list[int]) -> Future[dict[int, str]]:
        """Ask `nodes` now, and record their answers.  Return a future of the error of each node that did not answer."""
        errors: Future[dict[int, str]] = Future()

        def answered(node: int, answer: Answer) -> None:
            self._in_flight.discard(node)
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
            self._backend,
            nodes,
            DECISIONS_REQUEST,
            timeout_ns=timeout_ns,
            started=self._in_flight.add,
            answered=answered,
            done=done,
        )
        return errors

    def _record(self, node: int, name: str, data: dict[str, Any]) -> None:
        now = self._backend.now()
        self._recorder.node(node, name, now, now, 0, data)


def _shorten(value: Any) -> Any:
    text = json.dumps(value, sort_keys=True, ensure_ascii=False)
    if len(text) <= VALUE_CHARACTERS_MAX:
        return value
    return f"{text[: VALUE_CHARACTERS_MAX // 2]}... with the hash {blake2b(text.encode(), digest_size=8).hexdigest()}"
