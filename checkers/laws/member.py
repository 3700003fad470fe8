"""A replica in a mesh, with what it knows, and the messages between replicas.

A set of updates is an integer here, with one bit for each update.
"""

from __future__ import annotations

import warnings
from typing import TYPE_CHECKING, Any, NamedTuple, NoReturn

from checkers.laws.errors import Untested
from checkers.laws.offers import Offers
from checkers.laws.script import NAMES

if TYPE_CHECKING:
    from checkers.laws.mesh import Mesh

__tracebackhide__ = True  # pytest shows the script, and not this module


class Message(NamedTuple):
    """A sent message.  `tells` are the updates in it, and `needs` are those that they saw."""

    number: int
    content: Any
    tells: int
    needs: int
    is_state: bool
    time: int
    """The greatest Lamport time of its updates."""
    waits_for: int = 0
    """The updates that the type's network delivers first."""


class SyncMessage(NamedTuple):
    """A message of a sync protocol.  Nobody can tell which updates it has, but they are among `may_tell`."""

    number: int
    content: Any
    sender: int
    receiver: int
    may_tell: int
    time: int


class Member:
    """A replica in the mesh, and what it knows.  Its methods are the lines of a script."""

    def __init__(self, mesh: Mesh, number: int) -> None:
        self.number = number
        self.name = NAMES[number]
        self.known = 0
        self.needed = 0
        """The updates that the known ones saw."""
        self.perhaps_known = 0
        """The updates that messages of a sync protocol may have brought."""
        self.written = 0
        """Its own updates that have a message."""
        self.time = 0
        """The greatest Lamport time of the known updates."""
        self.replica = mesh.kind(number)
        self._mesh = mesh
        self._buffers = mesh.kind.order == "buffered"

    @property
    def complete(self) -> bool:
        """Whether the replica knows all updates that its known updates saw."""
        return not self.needed & ~self.known

    @property
    def keeps_back(self) -> bool:
        """Whether the replica waits for some updates before it applies others.  The type decides which these are."""
        return self._buffers and not self.complete

    @property
    def is_exact(self) -> bool:
        """Whether its value follows from exactly the known updates.  A sync protocol may have brought more."""
        if self.perhaps_known & ~self.known:
            return False
        return not (self._buffers and self.needed & ~self.known)

    def requests(self, fresh: int) -> Offers:
        return self._mesh.offers(self, fresh)

    def do(self, request: Any) -> Message | None:
        """Carry out a request.  Returns the message for the other replicas, or None if there is none."""
        return self._mesh.do(self, request)

    def tell(self) -> Message:
        """Return the whole state as a message."""
        return self._mesh.tell(self)

    def hear(self, message: Message) -> Message | None:
        """Take in a message.  Returns the message of the update that the replica has made of it, if there is one."""
        if self._mesh.is_thorough and not self._mesh.may_hear(self, message):
            name = self._mesh.kind.__name__
            warnings.warn(
                f"`order` or `once` of {name} rules out this step, so it may fail without a bug", stacklevel=2
            )
        return self._mesh.hear(self, message)

    def restart(self) -> Message | None:
        """Replace the replica by a new one that gets its last state.  Returns what `hear` does."""
        return self._mesh.restart(self)

    def connect(self, peer: Member) -> None:
        """Begin a new connection of the sync protocol.  What is on its way on the old one is lost."""
        self._mesh.links.connect(self, peer)

    def send(self, peer: Member) -> SyncMessage | None:
        """Return the next message of the sync protocol for this peer, or None if there is none."""
        return self._mesh.links.send(self, peer)

    def receive(self, message: SyncMessage | None) -> None:
        """Take in a message of the sync protocol.  A repaired type may have sent none, so None does nothing."""
        if message is not None:
            self._mesh.links.receive(self, message)

    def sync(self, peer: Member) -> None:
        """Take turns with the peer in the sync protocol, until both are at rest."""
        self._mesh.links.sync(self, peer)

    def call(self, method: str, *arguments: Any) -> Any:
        """Call the type under test, and wait for the result."""
        try:
            result = getattr(self.replica, method)(*arguments)
        except BaseException as error:
            self.blame(method, error)
        if self._mesh.runs_ahead:
            self._mesh.catch_up()  # a program answers in order, so the earlier answers are here now
        return result

    def blame(self, method: str, error: BaseException) -> NoReturn:
        """Any error of the type breaks the law, also one that is no Exception, such as a Rust panic."""
        if isinstance(error, KeyboardInterrupt | SystemExit | GeneratorExit | Untested):
            raise error
        self._mesh.fail(f"{self.name}.{method} raised {type(error).__name__}: {error}", error)
