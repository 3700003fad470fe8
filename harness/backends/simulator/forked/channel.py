"""The two ends of the connection between the harness and the process of one run.

The run appends its events to a file, so it need not wait for the harness, and a crash loses none of them.  A socket
carries the rare rest: (the run's time, kind, content).  The harness reads the new events before each such message.
"""

from __future__ import annotations

import copyreg
import io
import os
import pickle
import tempfile
from collections.abc import Iterator
from contextlib import nullcontext, suppress
from multiprocessing import Pipe
from multiprocessing.connection import Connection
from os import _exit, fstat, pread, write
from typing import IO, Any, NamedTuple, cast

import msgspec

from harness.backends.simulator.forked.trace import Trace
from harness.backends.simulator.messages import Messages
from harness.support.errors import RunBroken
from knhk_hidden import SHARED, is_lent, our_names

READ_EVERY_S = 0.5
"""The harness reads the events at least so often, and so stores the history while the run goes on."""


class Last(NamedTuple):
    """What the harness gets when a run is over.  A run that ended early has an empty trace."""

    trace: Trace
    messages: Messages


def _unset() -> msgspec.UnsetType:
    return msgspec.UNSET


_REDUCERS = copyreg.dispatch_table | {msgspec.UnsetType: lambda _: (_unset, ())}
"""Most answers have a field that is UNSET.  It names no module, so pickle would search all modules for it each time."""


def _pickled(event: object) -> bytes:
    data = io.BytesIO()
    pickler = pickle.Pickler(data)
    pickler.dispatch_table = _REDUCERS
    pickler.dump(event)
    return data.getvalue()


class RunEnd:
    """The end in the run's process.  That process ends when the harness closes its end."""

    def __init__(self, connection: int, events: int) -> None:
        self._connection, self._events = Connection(connection), events
        self._names = our_names if any(map(is_lent, SHARED)) else nullcontext  # pickle finds classes by their names

    def append(self, event: object) -> None:
        with self._names():
            data = _pickled(event)
        try:
            while data:
                data = data[write(self._events, data) :]
        except OSError as error:
            raise RunBroken(f"the simulator's process cannot write to a temporary file: {error.strerror}") from None

    def send(self, now: int, kind: str, content: object) -> None:
        try:
            with self._names():
                self._connection.send((now, kind, content))
        except OSError:
            _exit(0)

    def receive(self) -> Any:
        try:
            with self._names():
                return self._connection.recv()
        except (EOFError, OSError):
            _exit(0)

    def exit_if_closed(self) -> None:
        try:
            write(self._connection.fileno(), b"")
        except OSError:
            _exit(0)


class HarnessEnd:
    """`descriptors` are the arguments of `RunEnd`.  Call `handed_over` when the other process has them."""

    def __init__(self) -> None:
        self._connection, self._theirs = Pipe()
        self._events = _nameless_file()
        self._bytes_read = 0
        self._events_read = 0
        self._events_known = 0  # from a run that this one repeats
        self._dialogue: list[bytes | None] = []  # None stands for a message that was received
        self.descriptors = [self._theirs.fileno(), self._events.fileno()]

    def handed_over(self) -> None:
        self._theirs.close()

    def send(self, content: object) -> None:
        self._send(pickle.dumps(content))

    def _send(self, data: bytes) -> None:
        self._dialogue.append(data)
        with suppress(OSError):  # `receive` reports it
            self._connection.send_bytes(data)

    def catch_up(self, ended: HarnessEnd) -> None:
        """Repeat the messages to a run that has ended.  The events that this other run has given are left out."""
        self._events_known = ended._events_read
        # This run has had its own first messages, and the last message has asked for this repetition.
        for data in ended._dialogue[len(self._dialogue) : -1]:
            if data is None:
                self._skip_message()
            else:
                self._send(data)

    def _skip_message(self) -> None:
        while self.receive() is None:
            pass

    def receive(self) -> tuple[int, str, Any] | None:
        """Return the next message, or None if none comes soon.  Raises RunBroken."""
        try:
            if not self._connection.poll(READ_EVERY_S):
                return None
            self._dialogue.append(None)
            return cast(tuple[int, str, Any], self._connection.recv())
        except (EOFError, OSError):
            raise RunBroken(
                "the simulator's process has ended: native code crashed or hung, or memory ran out"
            ) from None

    def new_events(self) -> Iterator[Any]:
        """Yield the events that were appended since the last call.  The last one may be half written, and waits."""
        file = self._events.fileno()
        begin = self._bytes_read
        size = fstat(file).st_size - begin
        data = io.BytesIO(pread(file, size, begin))
        while self._bytes_read < begin + size:
            try:
                event = pickle.load(data)
            except (EOFError, pickle.UnpicklingError):
                return
            self._bytes_read = begin + data.tell()
            self._events_read += 1
            if self._events_read > self._events_known:
                yield event

    def close(self) -> None:
        for part in (self._connection, self._theirs, self._events):
            part.close()


def _nameless_file() -> IO[bytes]:
    """On Linux it is in memory, where a write takes a third of the time."""
    if create := getattr(os, "memfd_create", None):
        return io.FileIO(create("knhk-events"), "r+")
    return tempfile.TemporaryFile(buffering=0)
