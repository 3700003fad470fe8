"""Finds out whether this machine can run programs in virtual time, by running one."""

from __future__ import annotations

import os
import tempfile
from functools import cache
from pathlib import Path
from random import Random

from harness.backends.processors import why_unknown
from harness.backends.simulator.loop import Loop, do_nothing
from harness.support.container_limits import limit_on_virtual_time

SLEEP_S = 1000
SCRIPT = f"sleep {SLEEP_S}; exit 0"
"""A shell with a child needs the filter, a fork, an exec, the vDSO, a virtual sleep and a wait."""
NEEDS = "virtual time needs Linux 5.19 or newer on x86-64 or arm64, and the rights to debug a child process"


@cache
def why_impossible() -> str | None:
    if machine := why_unknown():
        return f"{NEEDS}, and {machine}"
    problem = _try_a_program()
    if problem is None:
        return None
    return limit_on_virtual_time() or f"{NEEDS}: {problem}"


def _try_a_program() -> str | None:
    from harness.backends.simulator.lockstep.kernel.procfs import children_of
    from harness.backends.simulator.lockstep.kernel.program import Launch, Program, Stuck  # only Linux can import it

    loop = Loop()
    endings: list[str] = []
    with tempfile.TemporaryFile() as output:
        stdio = (output.fileno(), output.fileno(), output.fileno())
        launch = Launch(["/bin/sh", "-c", SCRIPT], {"PATH": os.environ.get("PATH", os.defpath)}, Path("/"), stdio)
        try:
            if Path("/proc/self").readlink().name != str(os.getpid()):
                return "/proc shows another PID namespace"
            children_of(os.getpid(), os.getpid())
            program = Program(loop, launch, Random(0), on_idle=do_nothing, on_exit=endings.append)
            try:
                loop.run()
            finally:
                program.kill()
        except (OSError, Stuck) as error:
            endings.append(str(error))
        output.seek(0)
        complaint = " ".join(output.read().decode(errors="replace").split())
    if endings == ["exit code 0"] and loop.now >= SLEEP_S * 10**9:
        return None
    return complaint or " ".join(endings) or "a trial program did not end"
