"""Records the messages between simulated nodes, for the sequence diagram.  No checker reads them.

A message of plain HTTP, Redis, JSON or other text is labelled with its beginning, as in `TCP to 6379: PSYNC ? -1`.
HTTP shows no headers.  Binary data and TLS show only their size.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from heapq import heappop, heappush
from typing import Annotated, Literal

import msgspec

from harness.backends.simulator.host import Connections, Host
from harness.backends.simulator.job_frames import JobFrames
from knhk_mesh.formats.frames import FRAME_NAMES, decode_frame

MESSAGES_MAX = 20_000
LABEL_MAX, LABEL_END = 80, 40
LIE = "lie: "
"""The label of a message that a Byzantine node has made up begins so."""

Fate = Literal["delivered", "dropped", "target down", "target paused", "in flight"]
Time = Annotated[int, msgspec.Meta(ge=0, le=2**63 - 1)]


class Message(msgspec.Struct, frozen=True, array_like=True):
    """One frame on a link.  A duplicate is a message of its own.  Times are in ns."""

    sent: Time
    source: int
    target: int
    label: str
    size: int
    fate: Fate
    arrived: Time | None = None
    jobs: tuple[str, ...] = ()
    """The ids of the jobs of a job queue that it carries, or whose request it answers."""

    @property
    def is_request(self) -> bool:
        """Whether it is data of TCP for a server.  A record keeps only the labels, so the label must tell."""
        return self.label.startswith("TCP to ")

    @property
    def is_reply(self) -> bool:
        return self.label.startswith("TCP from ")


class Messages(msgspec.Struct):
    """The content of messages.json.  The record ends at the time `full_at`, if it reached MESSAGES_MAX.

    `services` has the name of each source or target that is no node, by its number.
    """

    messages: list[Message] = []
    full_at: Time | None = None
    format: Literal[1] = 1
    services: dict[int, str] = {}


class MessageRecorder:
    def __init__(self, label: Callable[[bytes], str], lan: Connections | None = None) -> None:
        self.record = Messages()
        self._label = label
        self._jobs = JobFrames(lan.connection_of if lan else None)
        # For each link and frame object, a heap of (planned arrival, index).  The end of a fault may hasten an arrival.
        self._in_flight: dict[tuple[int, int, int], list[tuple[int, int]]] = {}

    def sent(
        self,
        now: int,
        source: int,
        target: int,
        frame: bytes,
        arrivals: Sequence[tuple[int, bytes]],
        *,
        is_lie: bool = False,
    ) -> None:
        """Record a frame with the planned time and the bytes of each arrival.  A dropped frame has none."""
        messages = self.record.messages
        if self._is_full(now):
            return
        first = len(messages)
        own_label = (LIE if is_lie else "") + self._label(frame)
        if not arrivals:
            messages.append(Message(now, source, target, own_label, len(frame), "dropped"))
        for at, arriving in arrivals:
            heappush(self._in_flight.setdefault((source, target, id(arriving)), []), (at, len(messages)))
            label = own_label if arriving == frame else f"by the link: {self._label(arriving)}"
            messages.append(Message(now, source, target, label, len(arriving), "in flight"))
        if jobs := self._jobs.of(source, target, frame, is_request=messages[first].is_request):
            messages[first] = msgspec.structs.replace(messages[first], jobs=jobs)

    def sent_again(self, now: int, source: int, target: int, frame: bytes) -> None:
        """Record an earlier frame that is about to arrive."""
        if not self._is_full(now):
            heappush(self._in_flight.setdefault((source, target, id(frame)), []), (now, len(self.record.messages)))
            label = f"old: {self._label(frame)}"
            self.record.messages.append(Message(now, source, target, label, len(frame), "in flight"))

    def certain(self, now: int, source: int, target: int, frame: bytes, arrival: int) -> None:
        """Record a frame on a way that no fault affects."""
        if not self._is_full(now):
            message = Message(now, source, target, self._label(frame), len(frame), "delivered", arrival)
            self.record.messages.append(message)

    def _is_full(self, now: int) -> bool:
        if self.record.full_at is None and len(self.record.messages) >= MESSAGES_MAX:
            self.record.full_at = now
        return self.record.full_at is not None

    def arrived(self, now: int, source: int, target: int, frame: bytes, host: Host | None) -> None:
        if not self._in_flight:  # as for most frames of a large run, because the record is full
            return
        key = source, target, id(frame)
        if waiting := self._in_flight.get(key):
            _, index = heappop(waiting)
            messages = self.record.messages
            messages[index] = msgspec.structs.replace(messages[index], fate=_fate_at(host), arrived=now)
            if not waiting:
                del self._in_flight[key]


def _fate_at(host: Host | None) -> Fate:
    if host is None:
        return "dropped"
    return "target down" if host.node is None else "target paused" if host.paused else "delivered"


def text_label(frame: bytes) -> str:
    """The beginning and the end of a frame that is text, or else its size.  A value often stands at the end."""
    text = frame[: 4 * LABEL_MAX + 4].decode(errors="replace")
    begin = " ".join(text[:LABEL_MAX].split())
    if not begin or not begin.isprintable() or "\ufffd" in begin:
        return f"{len(frame)} bytes"
    if len(text) <= LABEL_MAX:
        return begin
    rest = frame[len(text[:LABEL_MAX].encode()) :]
    end = rest[-4 * LABEL_END - 4 :].decode(errors="ignore")
    kept = re.sub(r"\s+", " ", end[-LABEL_END:]).rstrip()
    gap = "…" if len(end) > LABEL_END else " " * text[LABEL_MAX - 1].isspace()
    return begin + gap + kept if kept.isprintable() else begin + "…"


def reference_label(frame: bytes) -> str:
    """The kind of a frame of the reference mesh."""
    try:
        return FRAME_NAMES[type(decode_frame(frame, bytes_max=len(frame)))]
    except Exception:  # the decoder is under test, and its bug must not end the harness
        return "malformed frame"
