"""The base class for a replicated data type that `laws` tests, and `OneOf`."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import Any, ClassVar, Literal

from checkers.types.update import Seen

Order = Literal["any", "buffered", "fifo", "causal"]


class Replica:
    """One replica of a data type.  To test a type, extend this class and give it to `laws`.

    `me` is the replica's number, from 0.  After a restart it has the same number.

    A class may have further methods.  They are not defined here, where they would hide those of a second base class.

        save(), load(saved)           a snapshot for a restart; only a new replica loads
        sync_send(peer)               the next message of a sync protocol for this peer, or None
        sync_receive(peer, message)   takes in such a message
        sync_start(peer)              begins a new connection, if the protocol has connections
    """

    order: ClassVar[Order] = "any"
    """What happens to a message that arrives before others that its sender knew.

    "any": it takes effect at once.  "buffered": the type keeps it until the others are there.  "causal": the type needs
    a network that delivers it later.  "fifo": as "any", but the network keeps the order of each writer's messages.
    """

    once: ClassVar[bool] = False
    """Whether the type needs a network that delivers the message of `do` only once."""

    hear_returns_updates: ClassVar[bool] = False
    """Whether the type makes updates while it hears.  `hear` and `load` then return their message, or None."""

    def __init__(self, me: int) -> None:
        self.me = me

    def requests(self, fresh: int) -> Sequence[Any]:
        """What a client may ask of this replica now.  `fresh` is a number that no request has had before."""
        raise NotImplementedError

    def do(self, request: Any) -> Any:
        """Carry out a request.  Return a message for the other replicas, or None if the type only sends its state."""
        raise NotImplementedError

    def hear(self, message: Any) -> Any:
        """Take in a message that `do` or `tell` of some replica has returned."""
        raise NotImplementedError

    def tell(self) -> Any:
        """Return a copy of the whole state, as a message.  Leave this method out if the type has no such message."""
        raise NotImplementedError

    def value(self) -> Any:
        """What a reader sees: plain data that can be compared with `==`."""
        raise NotImplementedError

    @staticmethod
    def meaning(seen: Seen) -> Any:
        """The value that a replica with these updates must show, or `...` if any value is right.

        The class may also name one of `knhk.meanings` here: `meaning = meanings.counter`.
        """
        return ...


class Distant(Replica):
    """A replica in another process, which answers calls in their order.  A search need not wait for each answer."""

    def begin(self, method: str, *arguments: Any) -> Callable[[], Any]:
        """Begin a call.  Return the function that waits for its result."""
        raise NotImplementedError


class OneOf:
    """For a meaning that leaves a choice: equal to each of the values, also inside lists and dicts."""

    __hash__ = None  # type: ignore[assignment]

    def __init__(self, values: Iterable[Any]) -> None:
        self.values = list(values)

    def __eq__(self, other: object) -> bool:
        return other in self.values

    def __repr__(self) -> str:
        return " or ".join(map(repr, self.values))
