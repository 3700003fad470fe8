"""A process that imports the harness once, and forks to run `launch.py` for each planted bug.

    python -P fork_server.py PATH/launch.py

The server reads a `Request` from each line of its standard input, and answers with a line that has the `Reply`.  It has
one child at a time.  The child runs the script as its main program, and then exits as any Python program does.

A bug must be planted before any module imports the mesh: `from knhk_mesh.x import y` would keep the correct `y`, and
the bugs of checks.toml change a module's source.  So the server imports only modules that do not need the mesh.  Each
child imports the mesh and the other modules itself, in a third of the time of a whole start.

Nothing outlives the harness.  The server's input closes when the harness ends, even by SIGKILL.  The server then ends
its child, as it does on a signal.  A child also ends by itself if the server is killed.
"""

from __future__ import annotations

import gc
import os
import runpy
import select
import signal
import sys
import threading
import time
from contextlib import suppress
from importlib import import_module
from pathlib import Path
from tempfile import TemporaryFile
from typing import IO

import msgspec

from harness.support.ending import end_as_interrupted, end_with_parent
from harness.support.errors import EXIT_INTERRUPTED
from harness.support.places import HARNESS

ENDING_S = 10
"""After SIGTERM, a child has this long to end its own worker processes."""
LOOK_EVERY_S = 0.01
PRELOADED = (
    "cli/parser.py",
    "backends/simulator/*.py",
    "observers/mesh/observation.py",
    *(f"{folder}/**/*.py" for folder in ("plan", "fit", "run", "explain", "workers")),
)
"""Files of the harness that a sweep in the simulator imports.  A file that is missing here only costs time."""
LIBRARIES = ("importlib.metadata", "kmeans1d", "nacl.signing", "sortedcontainers", "tomllib")
"""Only the mesh and the modules that need it import these."""


class Request(msgspec.Struct):
    """The script's arguments, and the directory in which it runs."""

    arguments: list[str]
    directory: str
    timeout_s: float


class Reply(msgspec.Struct):
    """`exit_code` is negative after a signal, and None if the server has ended the child.  The server then exits."""

    exit_code: int | None
    stdout: str
    stderr: str


class _NeedsMesh(Exception):
    """It is no ImportError, because a module may catch that and go on without the mesh."""


class _RefuseMesh:
    """An import hook that refuses the mesh, and so each module that needs it."""

    @staticmethod
    def find_spec(name: str, path: object = None, target: object = None) -> None:
        if name == "knhk_mesh":
            raise _NeedsMesh


def preload() -> None:
    """Import LIBRARIES, and each module of PRELOADED that does not need the mesh."""
    for library in LIBRARIES:
        import_module(library)
    sys.meta_path.insert(0, _RefuseMesh)
    for pattern in PRELOADED:
        for file in sorted(HARNESS.glob(pattern)):
            name = ".".join(file.relative_to(HARNESS.parent).with_suffix("").parts)
            with suppress(_NeedsMesh):
                import_module(name.removesuffix(".__init__"))
    sys.meta_path.remove(_RefuseMesh)


def serve() -> Request | None:
    """Answer requests until the input closes, and then return None.  In a child, return its request at once."""
    for line in sys.stdin.buffer:
        request = msgspec.json.decode(line, type=Request)
        if "pytest" in request.arguments:
            import_module("pytest")
        gc.freeze()  # a child's garbage collector would otherwise write to all our objects, and so copy their memory
        with TemporaryFile() as stdout, TemporaryFile() as stderr:
            server = os.getpid()
            child = os.fork()
            if child == 0:
                _become_child(server, stdout, stderr)
                return request
            exit_code = _wait_or_end(child, request.timeout_s)
            reply = Reply(exit_code, _text_of(stdout), _text_of(stderr))
        sys.stdout.buffer.write(msgspec.json.encode(reply) + b"\n")
        sys.stdout.buffer.flush()
        if exit_code is None:
            break
    return None


def _become_child(server: int, stdout: IO[bytes], stderr: IO[bytes]) -> None:
    with Path(os.devnull).open("rb") as nothing:
        os.dup2(nothing.fileno(), sys.stdin.fileno())
    os.dup2(stdout.fileno(), sys.stdout.fileno())
    os.dup2(stderr.fileno(), sys.stderr.fileno())
    working = threading.Lock()
    working.acquire()  # the child works until it exits
    end_with_parent(working, server)


def _wait_or_end(child: int, timeout_s: float) -> int | None:
    """Return the child's exit code.  End the child if its time is over, the input closes, or a signal comes."""
    exit_code = None
    try:
        # No request comes while a child runs.  So the input is readable only if it has closed.
        exit_code = _wait(child, timeout_s, unless_readable=[sys.stdin.fileno()])
    finally:
        if exit_code is None:
            _end(child)
    return exit_code


def _wait(child: int, timeout_s: float, *, unless_readable: list[int]) -> int | None:
    until = time.monotonic() + timeout_s
    while time.monotonic() < until:
        ended, status = os.waitpid(child, os.WNOHANG)
        if ended:
            return os.waitstatus_to_exitcode(status)
        readable, _, _ = select.select(unless_readable, [], [], LOOK_EVERY_S)
        if readable:
            break
    return None


def _end(child: int) -> None:
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.SIG_IGN)  # Ctrl-C reaches the server, and the harness then sends SIGTERM, too
    with suppress(ProcessLookupError):  # a signal came just after the child had ended
        os.kill(child, signal.SIGTERM)
        if _wait(child, ENDING_S, unless_readable=[]) is None:
            os.kill(child, signal.SIGKILL)
            os.waitpid(child, 0)


def _text_of(file: IO[bytes]) -> str:
    file.seek(0)
    return file.read().decode(errors="replace")


def main(script: Path) -> None:
    end_as_interrupted()
    gc.set_threshold(20_000)  # as `python -m harness` does
    try:
        preload()
        request = serve()
    except (KeyboardInterrupt, BrokenPipeError):
        sys.exit(EXIT_INTERRUPTED)
    if request is not None:
        os.chdir(request.directory)
        sys.argv = [str(script), *request.arguments]
        sys.path.insert(0, str(script.parent))  # as Python does for a script
        runpy.run_path(str(script), run_name="__main__")


if __name__ == "__main__":
    main(Path(sys.argv[1]))
