"""Calls the subject's `sign` and `digest`.

A class answers at once, but a Maelstrom program answers in a later event of the simulator.  The code that makes a lie
does not wait for either.  If an answer is missing, it is broken off by `Unanswered`, and runs again when the answer has
come.  So that code must change nothing before it has all its answers.
"""

from __future__ import annotations

from collections.abc import Callable, Generator
from typing import Any, Literal, NamedTuple, TypeVar

from faults.lies.memory import Message
from faults.lies.trees import Tree, shape_of

T = TypeVar("T")
ANSWERS_MAX = 20_000
QUESTIONS_MAX = 500
"""For one message.  Beyond that, the message stays true."""
SHAPES_MAX = 200


class Question(NamedTuple):
    node: int
    hook: Literal["sign", "digest"]
    part: dict[Any, Tree]


class Signature(NamedTuple):
    """`sign` of `node` has made `signed` of `part`, and the two differ."""

    node: int
    part: dict[Any, Tree]
    signed: dict[Any, Tree]


Work = Generator[Question, Any, T]
"""Yields each question that must wait, and is sent its answer."""


class Unanswered(Exception):
    """Its argument is the question."""


class TooCostly(Exception):
    """A message has more parts to sign than a run can afford."""


class Hooks:
    """`at_once` answers a question, or raises Unanswered."""

    def __init__(self, at_once: Callable[[Question], Any]) -> None:
        self._at_once = at_once
        self._answers: dict[str, Any] = {}
        self._is_hashed: dict[frozenset[Any], bool] = {}
        self._signatures: list[Signature] = []

    def sign(self, node: int, part: Tree) -> Tree:
        if not isinstance(part, dict):
            return part
        signed = self._ask(Question(node, "sign", part))
        if signed != part:
            self._signatures.append(Signature(node, part, signed))
        return signed

    def take_signatures(self) -> list[Signature]:
        """Return the signatures since the last call."""
        signatures, self._signatures = self._signatures, []
        return signatures

    def digest(self, node: int, part: Tree) -> Any:
        return self._ask(Question(node, "digest", part))

    @property
    def has_hashes(self) -> bool:
        return any(self._is_hashed.values())

    def is_hashed(self, part: Tree) -> bool:
        """Whether a true part with these keys has had a hash."""
        return isinstance(part, dict) and self._is_hashed.get(shape_of(part), False)

    def learn(self, node: int, message: Message) -> None:
        """Ask once for each shape of dictionary whether it has a hash."""
        for _, part in message.parts:
            if isinstance(part, dict) and shape_of(part) not in self._is_hashed and len(self._is_hashed) < SHAPES_MAX:
                self._is_hashed[shape_of(part)] = self.digest(node, part) is not None

    def _ask(self, question: Question) -> Any:
        key = repr(question)
        if key not in self._answers:
            self._answers[key] = self._at_once(question)
        return self._answers[key]

    def patiently(self, attempt: Callable[[], T]) -> Work[T]:
        """Repeat `attempt` until it has all its answers.  Raises TooCostly."""
        if len(self._answers) > ANSWERS_MAX:
            self._answers.clear()
        for _ in range(QUESTIONS_MAX):
            try:
                return attempt()
            except Unanswered as unanswered:
                (question,) = unanswered.args
            self._answers[repr(question)] = yield question
        raise TooCostly
