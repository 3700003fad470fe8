"""The trace of an asyncio program's run.

The trace says what the program did: which node sent to which port and when, each answer, and each change of a file.
The payloads are left out, because encryption makes them differ between two runs that do the same.
"""

from __future__ import annotations

import struct

from harness.backends.simulator.aio import running
from harness.backends.simulator.backend import NOTE
from harness.backends.simulator.forked.trace import KeepingLoop, split_entry
from harness.backends.simulator.tcpip.frames import KINDS

NOTES_A_BATCH = 512
HEAD = struct.Struct(">BHH")
"""Each frame begins with its kind, its source port and its target port."""
_SIZE_AT, _HEAD_END = NOTE.size - 4, NOTE.size + HEAD.size
_OTHER_RECEIVERS = (b"twin ", b"stranger ")
"""Such an entry has this word, a time and a node before its frame."""


class TracedLoop(KeepingLoop):
    __slots__ = ()

    def note(self, entry: bytes) -> None:
        if entry[0]:  # a frame's entry begins with its time, whose first byte is 0
            entry = self._in_words(entry)
        else:  # leave out the frame's size and its payload
            entry = entry[:_SIZE_AT] + entry[NOTE.size : _HEAD_END]
        self._notes.append(entry)
        if len(self._notes) >= NOTES_A_BATCH:
            self._flush()

    def _in_words(self, entry: bytes) -> bytes:
        if entry.startswith(_OTHER_RECEIVERS):
            *words, frame = entry.split(b" ", 3)
            return b" ".join((*words, frame[: HEAD.size]))
        if running.node is None:
            return entry
        return b"%b at %d ns" % (entry, running.node.now)


def split_with_ports(entry: bytes, origin: int) -> tuple[str, bytes]:
    """Do what `split_entry` does.  A frame without its payload is named by its kind and its ports."""
    words, data = split_entry(entry, origin)
    if entry[0] or len(entry) != _SIZE_AT + HEAD.size:
        return words, data
    kind, source_port, port = HEAD.unpack_from(entry, _SIZE_AT)
    return f"{words} ({KINDS[kind % len(KINDS)]} from port {source_port} to {port})", b""
