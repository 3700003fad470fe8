"""Runs the program Compose on a project that the harness has written."""

from __future__ import annotations

import os
import subprocess
import tempfile
import time
from collections.abc import Callable, Mapping
from pathlib import Path

from checkers.words import clip
from harness.subjects.compose.config import compose_program
from harness.support.errors import HostError

TIMEOUT_S = 120.0


def run_compose(
    file: Path,
    name: str,
    *words: str,
    variables: Mapping[str, str],
    timeout_s: float = TIMEOUT_S,
    tell: Callable[[str], None] | None = None,
) -> None:
    """Run a command on the project `name`.  `tell` gets its last line each second.  Raises HostError and OSError."""
    command = [*compose_program(), "--progress", "plain", "--project-name", name, "--file", str(file), *words]
    environment = {key: value for key, value in os.environ.items() if not key.startswith("COMPOSE_")}
    environment |= variables
    until = time.monotonic() + timeout_s
    with tempfile.TemporaryFile() as output:
        # Ctrl-C must not reach Compose: the engine would still finish its last container, after the clean-up.
        child = subprocess.Popen(
            command,
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
            cwd=file.parent,  # Compose would read a `.env` in the user's current directory
            env=environment,
            start_new_session=True,
        )
        try:
            while not _has_ended(child):
                if time.monotonic() > until:
                    raise HostError(f"docker compose {words[0]} did not end in {timeout_s:g} s")
                if tell is not None:
                    tell(_last_line(output.fileno()))
        finally:
            child.terminate()  # `docker` passes this signal on to its plugin
            if not _has_ended(child):
                child.kill()
                child.wait()
        if child.returncode:
            raise HostError(f"docker compose {words[0]}: {_last_line(output.fileno())}")


def _has_ended(child: subprocess.Popen[bytes]) -> bool:
    try:
        child.wait(1.0)
    except subprocess.TimeoutExpired:
        return False
    return True


def _last_line(descriptor: int) -> str:
    tail = os.pread(descriptor, 4096, max(0, os.fstat(descriptor).st_size - 4096))
    lines = tail.decode(errors="replace").strip().splitlines()
    return clip(lines[-1].strip(), 300) if lines else "it said nothing"
