"""Runs one small program under the supervisor, and keeps its output with the virtual times."""

import os
import sys
from contextlib import suppress
from pathlib import Path
from random import Random
from textwrap import dedent

import pytest

from harness.backends.simulator.lockstep.kernel.probe import why_impossible
from harness.backends.simulator.lockstep.kernel.program import Launch, Program
from harness.backends.simulator.loop import Loop

SECOND = 10**9
needs_virtual_time = pytest.mark.skipif(bool(why_impossible()), reason=f"{why_impossible()}")

PRELUDE = """
import os, sys, time
start = time.monotonic()
def elapsed():
    return round(time.monotonic() - start, 1)
"""


def python(source):
    return [sys.executable, "-I", "-S", "-u", "-c", PRELUDE + dedent(source)]


class Supervised:
    def __init__(self, command, *, seed=0, directory="/", calls=None, environment=None):
        self.loop = Loop()
        self.pieces = []
        self.ending = None
        stdin, self.input = os.pipe()
        self._output, stdout = os.pipe()
        os.set_blocking(self._output, False)
        environment = environment or {"PATH": f"{Path(sys.executable).parent}:{os.defpath}"}
        launch = Launch(command, environment, Path(directory), (stdin, stdout, stdout))
        self.program = Program(
            self.loop, launch, Random(seed), on_idle=self._read, on_exit=self._note_end, calls=calls or {}
        )
        os.close(stdin)
        os.close(stdout)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.program.kill()
        os.close(self.input)
        os.close(self._output)

    def _read(self):
        with suppress(BlockingIOError):
            while piece := os.read(self._output, 1 << 16):
                self.pieces.append((self.loop.now, piece))

    def _note_end(self, ending):
        self.ending = ending

    def at(self, seconds, call, *arguments):
        self.loop.at(int(seconds * SECOND), call, *arguments)

    def give(self, content):
        os.write(self.input, content)
        self.program.settle()

    def run(self, seconds=10_000):
        self.loop.run(int(seconds * SECOND))
        return self.lines

    @property
    def lines(self):
        return b"".join(piece for _, piece in self.pieces).decode().splitlines()


def output_of(command, **options):
    """Return the lines of a program that must end well."""
    with Supervised(command, **options) as supervised:
        lines = supervised.run()
    assert supervised.ending == "exit code 0", lines
    return lines
