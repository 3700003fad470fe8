"""Numbers and counts all frames that a node sends.

Each frame gets the node's session and the next number for its peer.  The session is random and new at each start.
Otherwise a peer that remembers earlier numbers would reject the new frames as replays (docs/specification 15).
"""

from __future__ import annotations

from collections import Counter

from knhk_mesh.effects import RandomSource, Send
from knhk_mesh.formats.frames import FRAME_NAMES, Frame, encode_frame
from knhk_mesh.identity import AgentId

SESSION_BITS = 64


class Outbox:
    """Numbers and encodes the frames that a node sends.  `sent` counts frames by kind, `sent_bytes` their bytes."""

    __slots__ = ("_before_first", "_free", "_sequences", "sent", "sent_bytes", "session")

    def __init__(self, random: RandomSource) -> None:
        self.session = random.getrandbits(SESSION_BITS)
        self.sent: Counter[str] = Counter()
        self.sent_bytes = 0
        self._sequences: dict[AgentId, int] = {}
        self._free: dict[AgentId, int] = {}
        self._before_first = -1

    def forget_peer(self, peer: AgentId) -> None:
        """Drop the numbers of `peer`.  It may still remember them, so from now on each new peer begins above them."""
        self._before_first = max(self._before_first, self._sequences.pop(peer, -1), self._free.pop(peer, -1))

    def next(self, peer: AgentId, *, free: bool = False) -> int:
        """The next sequence number for `peer`.  The caller must send a frame with it.

        Free frames have their own numbers, because they can overtake frames that wait for the disk.
        """
        numbers = self._free if free else self._sequences
        sequence = numbers[peer] = numbers.get(peer, self._before_first) + 1
        return sequence

    def send(self, peer: AgentId, frame: Frame, *, free: bool = False) -> Send:
        """The effect that sends `frame`, which has `session` and a number from `next(peer)`.  Also counts the frame.

        `free` frames need not wait for the disk.
        """
        self.sent[FRAME_NAMES[type(frame)]] += 1
        encoded = encode_frame(frame)
        self.sent_bytes += len(encoded)
        return Send(peer, encoded, free)
