"""One life of a program: its process, and the harness's ends of its standard streams.  No call here blocks."""

from __future__ import annotations

import asyncio
import fcntl
import os
import sys
import termios
from collections.abc import Callable, Sequence
from pathlib import Path

from harness.backends.local.growing_log import GrowingLog
from harness.backends.local.processes import Process

READ_BYTES = 1 << 16
"""Of one program in one turn of the event loop.  So a program that prints without end holds up no other."""
LOOK_EVERY_S = 0.01


class PipedProgram:
    """Starts `command`, and gives each piece of its standard output to `printed`.  Raises OSError.

    Standard error goes to the file `log`, so the last words of a program are there as soon as it has ended.
    """

    def __init__(self, command: Sequence[str], *, directory: Path, log: Path, printed: Callable[[bytes], None]) -> None:
        self._loop = asyncio.get_running_loop()
        self._printed = printed
        self._unread = bytearray()
        self._takes_input = True
        self._written = 0
        self.errors = GrowingLog(log, log.stat().st_size if log.exists() else 0)
        their_input, self._input = os.pipe()
        self._output, their_output = os.pipe()
        try:
            self.process = Process(command, log=log, directory=directory, stdin=their_input, stdout=their_output)
        except OSError:
            self.close()
            raise
        finally:
            os.close(their_input)
            os.close(their_output)
        os.set_blocking(self._input, False)
        os.set_blocking(self._output, False)
        self._loop.add_reader(self._output, self.read)

    @property
    def unread_bytes(self) -> int:
        """The input for which the pipe has had no room yet."""
        return len(self._unread)

    def write(self, line: bytes) -> None:
        """All lines of one turn of the event loop go in one system call, which costs more than the rest of a line."""
        if not self._takes_input:
            return
        if not self._unread:
            self._loop.call_soon(self._flush)
        self._unread += line

    def _flush(self) -> None:
        if not self._takes_input:
            return
        try:
            written = os.write(self._input, self._unread)
        except BlockingIOError:
            written = 0
        except BrokenPipeError:  # the program has ended, or has closed its input
            self._stop_writing()
            return
        self._written += written
        del self._unread[:written]
        if self._unread:
            self._loop.add_writer(self._input, self._flush)
        else:
            self._loop.remove_writer(self._input)

    def _stop_writing(self) -> None:
        self._takes_input = False
        self._unread.clear()
        self._loop.remove_writer(self._input)

    async def still_reads(self, patience_s: float) -> bool:
        """Return whether the program has read all its input, or reads some more within `patience_s`."""
        read_before = self._written - self._in_pipe()
        until = self._loop.time() + patience_s
        while self._takes_input and self._loop.time() < until:
            in_pipe = self._in_pipe()
            if not in_pipe or self._written - in_pipe > read_before:
                return True
            await asyncio.sleep(LOOK_EVERY_S)
        return False

    def _in_pipe(self) -> int:
        return int.from_bytes(fcntl.ioctl(self._input, termios.FIONREAD, bytes(4)), sys.byteorder)

    def read(self) -> None:
        try:
            piece = os.read(self._output, READ_BYTES)
        except BlockingIOError:
            return
        if piece:
            self._printed(piece)
        else:
            self.stop_reading()

    def stop_reading(self) -> None:
        self._loop.remove_reader(self._output)

    def close(self) -> None:
        """Call this once, after the process was killed.  The end of its input would let it end by itself."""
        self.stop_reading()
        self._stop_writing()
        os.close(self._input)
        os.close(self._output)
