"""The interface of a fault: its fields, its start, its end, and the proof of its effect."""

from __future__ import annotations

from collections.abc import Awaitable
from copy import deepcopy
from functools import partial
from random import Random
from typing import Any, Protocol

import msgspec

Proof = dict[str, int | float | str]
"""What was observed of a fault.  At its end, the key `bites` has the number of effects."""


class Nemesis(Protocol):
    """What a fault can do to the cluster.  All of it works on every backend, and is recorded in the history."""

    nodes: range
    state: dict[str, Any]
    """What `start` keeps for `stop`.  The fault itself is frozen."""
    random: Random
    """Comes from the seed.  With any other randomness, a simulated run would not repeat."""

    def inject(self, kind: str, **fields: Any) -> Awaitable[str]:
        """Start a bundled fault with the fields of its `[[faults]]` table, and return its id.

        The fault ends after its `duration_s`, by `lift`, or with the fault that started it.
        """

    def lift(self, fault: str) -> Awaitable[int]:
        """End a fault that `inject` has started, and return the number of its effects."""

    def invoke(self, node: int, action: str, value: Any = None, *, object: str = "") -> Awaitable[Any]:
        """Send an operation to a node, and return its result.  Raises OperationFailed."""

    def send(self, node: int, action: str, value: Any = None, *, object: str = "") -> Awaitable[Any]:
        """Send an operation now, and do not wait.  To await the returned object gives what `invoke` gives."""

    def sleep(self, seconds: float) -> Awaitable[None]: ...

    def apply(self) -> Awaitable[Proof]:
        """Let the backend start this fault.  A backend knows only the bundled kinds."""

    def undo(self) -> Awaitable[Proof]:
        """Let the backend end this fault."""


class _FaultMeta(msgspec.StructMeta):
    """Gives each fault its own copy of a default such as `[0, 1]`, which msgspec would refuse."""

    def __new__(cls, name: str, bases: tuple[type, ...], namespace: dict[str, Any], /, **config: Any) -> Any:
        mutable = {
            key: value
            for key, value in namespace.items()
            if isinstance(value, list | dict | set) and value and not key.startswith("__")
        }
        copied = {key: msgspec.field(default_factory=partial(deepcopy, value)) for key, value in mutable.items()}
        kind = super().__new__(cls, name, bases, namespace | copied, **config)
        for key, value in mutable.items():
            if vars(kind).get(key) is copied[key]:  # it has no annotation, so it is no field
                setattr(kind, key, value)
        return kind


class Fault(msgspec.Struct, metaclass=_FaultMeta, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A kind of fault.  Its annotated attributes are the fields of its `[[faults]]` table."""

    def start(self, nemesis: Nemesis) -> Awaitable[int | Proof | None]:
        """Put the fault in force.  Its duration begins when this method returns.

        `start` and `stop` may return the number of effects that they have observed.  If neither does, the effects of
        the injected faults count.  A required fault without an effect makes the verdict unknown.
        """
        return nemesis.apply()

    async def stop(self, nemesis: Nemesis) -> int | Proof | None:
        """Undo what `start` has done.  Injected faults are lifted after this method."""
        return None
