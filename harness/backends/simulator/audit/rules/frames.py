"""Frames are valid and numbered without gaps, and each is taken only once (`gossip/outbox`, `security/validator`)."""

from __future__ import annotations

from collections import Counter

from checkers.service.audit import Finding
from harness.backends.simulator.audit.broken import Broken, at_most, expect, require
from harness.backends.simulator.audit.step import Rule, Step
from knhk_mesh.formats.commits import commit_id
from knhk_mesh.formats.frames import FRAME_NAMES, FREE_FRAMES, Delta, Propose
from knhk_mesh.identity import AgentId
from knhk_mesh.node import Node
from knhk_mesh.security.validator import SESSIONS_REMEMBERED, WINDOW_BITS

Stream = tuple[AgentId, bool]
"""A peer, and whether the frames are free.  Each stream has its own numbers."""


class _Window:
    """The numbers of one stream that the node has taken."""

    def __init__(self) -> None:
        self._sessions: dict[int, tuple[int, set[int]]] = {}  # the greatest number, and all; the live session is last
        self._live = -1

    def takes(self, session: int, number: int) -> bool:
        greatest, numbers = self._sessions.get(session) or (-1, set())
        is_live = session == self._live
        if number <= greatest and not (is_live and number > greatest - WINDOW_BITS and number not in numbers):
            return False
        numbers.add(number)
        if not is_live:
            self._live = session
            self._sessions.pop(session, None)
            if len(self._sessions) > SESSIONS_REMEMBERED:
                del self._sessions[next(iter(self._sessions))]
        self._sessions[session] = max(greatest, number), numbers
        return True


class Frames(Rule):
    finding = Finding.FRAME

    def __init__(self, node: Node) -> None:
        super().__init__(node)
        self._numbers: dict[Stream, int] = {}
        self._first_number = 0  # a forgotten peer may return, and still remember the numbers that it has got
        self._windows: dict[Stream, _Window] = {}
        self._sent: Counter[str] = Counter()
        self._sent_bytes = 0

    def forget(self, peer: AgentId) -> None:
        for stream in ((peer, False), (peer, True)):
            self._windows.pop(stream, None)
            self._first_number = max(self._first_number, self._numbers.pop(stream, 0))

    def after_step(self, step: Step) -> None:
        for effect, frame in step.sent:
            if frame is None:
                raise Broken("a node sends only valid frames within the size limit", f"{len(effect.frame)} bytes")
            is_free = type(frame) in FREE_FRAMES
            stream = effect.peer, is_free
            number = self._numbers.get(stream, self._first_number)
            self._numbers[stream] = number + 1
            self._sent[FRAME_NAMES[type(frame)]] += 1
            self._sent_bytes += len(effect.frame)
            expect(frame.sequence, number, "the frames to a peer are numbered without gaps")
            expect(effect.free, is_free, "only probes, echoes and hellos overtake the disk")
            if isinstance(frame, Delta | Propose):
                self._check_commits(frame)

    def _check_commits(self, frame: Delta | Propose) -> None:
        accepted = self.node.replica.log.accepted
        places = [accepted.get(commit_id(wire.header), -1) for wire in frame.commits]
        require(places, "a frame for commits has a commit")
        if isinstance(frame, Delta):
            require(-1 not in places, "a node sends only accepted commits")
            require(places == sorted(set(places)), "a delta has each commit once, in the order of acceptance")

    def after_frame(self, step: Step) -> None:
        frame = step.frame
        if frame is None:
            require(not step.is_taken, "a node takes only valid frames")
            return
        is_free = type(frame) in FREE_FRAMES
        if step.was_stalled or step.refused:
            is_dropped = step.was_stalled and not is_free
            expect(
                step.refused.get("stalled", 0), int(is_dropped), "a stalled node drops the frames that need its disk"
            )
        if step.is_taken or "replay" in step.refused:
            window = self._windows.get((step.peer, is_free))
            if window is None:
                window = self._windows[step.peer, is_free] = _Window()
            expect(step.is_taken, window.takes(frame.session, frame.sequence), "a frame is taken if its number is new")
        if not step.is_taken:
            require(step.refused, "a dropped frame is counted")
            at_most(step.refused.get("replay", 0), 1, "a dropped frame is counted once")

    def after_gossip_timer(self, step: Step) -> None:
        outbox = self.node.outbox
        expect(dict(outbox.sent), dict(self._sent), "each sent frame is counted")
        expect(outbox.sent_bytes, self._sent_bytes, "each sent byte is counted")
