"""One call of a node with its results, and the base class of the rules that judge such steps."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import ClassVar, NamedTuple, TypeVar

import msgspec

from checkers.service.audit import Finding
from knhk_mesh.effects import Effect, Event, Record, Send
from knhk_mesh.formats.commits import Commit
from knhk_mesh.formats.frames import Frame
from knhk_mesh.identity import AgentId
from knhk_mesh.node import Node
from knhk_mesh.requests import Command

Kind = TypeVar("Kind")


class Sent(NamedTuple):
    """A frame that the node has made.  `frame` is None if it is no valid frame."""

    effect: Send
    frame: Frame | None


class Opened(NamedTuple):
    """A well-formed commit from a peer, and the node's state just before the node dealt with it."""

    commit: Commit
    has_past: bool
    is_awaited: bool
    """Whether a commit of another author waited for it."""
    is_of_known_disk: bool


class Step(msgspec.Struct, gc=False):
    """One call at the monotonic time `now`.  The first fields are its input, and `made` begins its results."""

    now: int
    was_stalled: bool
    """Whether too many effects waited for the disk."""
    peer: AgentId = b""
    size: int = 0
    frame: Frame | None = None
    request: int = 0
    command: Command | None = None
    timer: str = ""
    durable: int = 0
    """The token that the disk has confirmed."""

    made: list[Record | Effect] = []
    """All records and effects, also those that must wait for the disk."""
    sent: list[Sent] = []
    released: Sequence[Effect] = ()
    refused: Mapping[str, int] = {}
    """How much each count in `validator.rejected` has grown."""
    is_taken: bool = False
    """Whether the frame has passed the validator."""
    is_round: bool = False
    """Whether the node has made a gossip round."""
    verified: int = 0
    """The number of commits that the node has begun to verify."""
    opened: list[Opened] = []
    is_fresh_echo: bool = False
    """Whether the frame answers a recent probe.  The rule `Reachability` sets it for the rules after it."""

    def frames(self, kind: type[Kind]) -> list[tuple[AgentId, Kind]]:
        """The frames of this kind that the node has made, each with its receiver."""
        return [(effect.peer, frame) for effect, frame in self.sent if isinstance(frame, kind)]

    def events(self, name: str) -> list[Event]:
        return [event for event in self.made if type(event) is Event and event.name == name]


class Rule:
    """A family of rules about the steps of one process.  It has a model of its own, which starts with the process.

    A method raises `Broken`.  Each step is shown to `after_step`, and then to the method for its kind.
    """

    finding: ClassVar[Finding]
    frame_kinds: ClassVar[tuple[type, ...]] = ()
    """The frames that `after_taken` gets."""

    def __init__(self, node: Node) -> None:
        self.node = node
        self.config = node.config

    def forget(self, peer: AgentId) -> None:
        """Is called in the middle of a step, when the node has dropped all that it knew of `peer`."""

    def after_step(self, step: Step) -> None: ...

    def after_start(self, step: Step) -> None: ...

    def after_frame(self, step: Step) -> None:
        """Gets all bytes that arrive, also those that the node refuses."""

    def after_taken(self, step: Step) -> None:
        """Gets the frames of `frame_kinds` that have passed the validator."""

    def after_gossip_timer(self, step: Step) -> None: ...

    def after_probe_timer(self, step: Step) -> None: ...

    def after_request(self, step: Step) -> None: ...

    def after_leave(self, step: Step) -> None: ...
