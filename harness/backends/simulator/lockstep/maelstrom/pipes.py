"""One life of a Maelstrom program: its processes under the supervisor, and our ends of its three pipes.

The program runs only inside `Program.settle`, and we use the pipes only while it waits.  So what fits into a pipe is
the same in each run.  Input for which the pipe has no room waits here, and goes in when the program has read some.
"""

from __future__ import annotations

import os
import select
from pathlib import Path
from random import Random
from typing import Protocol

from harness.backends.simulator.lockstep.environment import environment_for, environment_in
from harness.backends.simulator.lockstep.kernel.calls import HANDLERS
from harness.backends.simulator.lockstep.kernel.isolation import why_not_isolated
from harness.backends.simulator.lockstep.kernel.machine.fence import Fence
from harness.backends.simulator.lockstep.kernel.program import Launch, Program, Stuck
from harness.backends.simulator.lockstep.maelstrom.loopback import Loopback
from harness.backends.simulator.loop import Loop
from harness.backends.simulator.storm import KIB_BITS
from harness.plan.scheduling import Scheduling
from harness.subjects.maelstrom.lines import Lines
from harness.subjects.maelstrom.messages import ProtocolBroken, shown

READ_BYTES = 1 << 16
FLOOD_TURNS = 200
"""A program that prints in so many turns without ever waiting is refused, because its run could take many minutes.

It is not called invalid, since a correct program may have more work than its turns allow.
"""
LOG_TURNS_A_TURN = 10
"""So many turns that only write to standard error count as one.  A correct program may log a large state."""
LOG_BYTES_MAX = 8 << 30
"""A program that logs more in one life is refused for the same reason.  Its log is no work, and so never a storm."""


class Listener(Protocol):
    def printed(self, line: bytes) -> None:
        """Take a line of standard output.  Raises ProtocolBroken."""

    def logged(self, text: str) -> None:
        """Take a piece of standard error."""

    def crashed(self, why: str) -> None: ...
    def exited(self, how: str) -> None: ...


class PipedProgram:
    """It takes input at once, but runs only after `start`.  `program` is None until then, and after `close`."""

    def __init__(self, loop: Loop, listener: Listener) -> None:
        self.program: Program | None = None
        self.unread = bytearray()
        """The input that is not in the pipe yet."""
        self._loop = loop
        self._listener = listener
        self.lines = Lines()
        self._loopback: Loopback | None = None
        self._flooded_turns = 0.0
        self._sent_bytes = self._log_bytes = 0

    def start(
        self, command: list[str], directory: Path, fence: Fence, random: Random, scheduling: Scheduling | None = None
    ) -> None:
        their_input, self._input = os.pipe()
        self._output, their_output = os.pipe()
        self._errors, their_errors = os.pipe()
        os.set_blocking(self._input, False)
        self._poller = select.poll()
        self._poller.register(self._errors, select.POLLIN)  # first, so the log has what led to a message
        self._poller.register(self._output, select.POLLIN)
        environment = environment_in(directory, fence.folders) | environment_for(scheduling)
        launch = Launch(
            command, environment, directory, (their_input, their_output, their_errors), folders=fence.folders
        )
        if why_not_isolated():
            self._loopback = Loopback(self._loop, directory, self.run)
        calls = self._loopback.calls if self._loopback else {}
        fenced = fence.calls(calls)
        try:
            self.program = Program(
                self._loop,
                launch,
                random,
                on_idle=self._on_idle,
                on_exit=self._on_exit,
                calls=fenced,
                unscheduled=fenced.keys() - {*HANDLERS, *calls},
            )
        finally:
            for descriptor in launch.stdio:
                os.close(descriptor)

    def give(self, line: bytes) -> None:
        """The program gets the line with the next `run`, or when it next waits."""
        self.unread += line

    def run(self) -> None:
        """Let the program read its input, and run until it waits."""
        if self.program is not None:
            self._fill_input()
            self.program.settle()

    def _on_idle(self) -> None:
        if self._loopback is not None:
            self._loopback.flush()
        sent_before = self._sent_bytes
        last_piece = self._take_output()
        self._fill_input()
        if self.program is None or not self.program.is_busy:
            self._flooded_turns = 0
        elif self._sent_bytes > sent_before:
            self._flooded_turns += 1
        elif last_piece:
            self._flooded_turns += 1 / LOG_TURNS_A_TURN
        if self._log_bytes > LOG_BYTES_MAX:
            raise Stuck(f"the program has written more than {LOG_BYTES_MAX >> 30} GiB to its standard error")
        if self._flooded_turns > FLOOD_TURNS:
            sample = shown(last_piece.strip().partition(b"\n")[0])
            raise Stuck(f"the program prints without end and never waits; a sample: {sample}")

    def _fill_input(self) -> None:
        if self.program is None or not self.unread:
            return
        try:
            written = os.write(self._input, self.unread)
        except BlockingIOError:
            return
        except BrokenPipeError:  # the program has closed its input
            written = len(self.unread)
        del self.unread[:written]

    def _take_output(self) -> bytes:
        """Empty both pipes, and return the last piece.  A line may end this life, and so close the pipes."""
        piece = b""
        while self.program is not None and (readable := self._poller.poll(0)):
            descriptor, _ = readable[0]
            piece = os.read(descriptor, READ_BYTES)
            if not piece:
                self._poller.unregister(descriptor)
            elif descriptor == self._errors:
                text = piece.decode(errors="replace")
                self._log_bytes += len(piece)
                self.program.note_log(text)
                self._listener.logged(text)
            else:
                self._loop.events += len(piece) >> KIB_BITS
                self._sent_bytes += len(piece)
                self._split_lines(piece)
        return piece

    def _split_lines(self, piece: bytes) -> None:
        try:
            for line in self.lines.take(piece):
                self._listener.printed(line)
        except ProtocolBroken as error:
            self._listener.crashed(str(error))

    def _on_exit(self, how: str) -> None:
        if self.program is not None:  # or else its last line has already ended this life
            self._listener.exited(how)

    def close(self) -> None:
        """Kill the program.  What it has printed since it last waited is lost."""
        program, self.program = self.program, None
        if program is not None:
            program.kill()
            for descriptor in (self._input, self._output, self._errors):
                os.close(descriptor)
        loopback, self._loopback = self._loopback, None
        if loopback is not None:
            loopback.close()
