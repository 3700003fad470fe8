"""Gets the stacks of a program's processes where their runtime can give them: Go, the JVM, and Python by py-spy.

A debugger cannot attach, because a thread in a held call never stops for it.  So native code has no stacks.
"""

from __future__ import annotations

import re
import shutil
import subprocess
from collections.abc import Collection, Sequence
from pathlib import Path

from harness.backends.simulator.lockstep.kernel import procfs
from harness.backends.simulator.lockstep.kernel.account import name_of_thread
from harness.backends.simulator.lockstep.kernel.dumps import Dump
from harness.backends.simulator.lockstep.kernel.process import Process
from harness.backends.simulator.lockstep.kernel.stack_texts import goroutines_in, with_java_places, with_python_places
from harness.backends.simulator.lockstep.kernel.tree import Tree
from harness.backends.simulator.view import ThreadsView, Waiter

PY_SPY_S = 30
_PYTHON = re.compile(r"(lib)?python3[.\d]*(\.so[.\d]*)?")


def with_stacks(tree: Tree, waiters: Sequence[Waiter], machine_calls: Collection[int]) -> ThreadsView:
    """Add to the `waiters` what the stacks show.  The program cannot go on afterwards."""
    texts, notes = [], []
    for process in tree.processes[:]:
        if process.has_ended or not process.threads:
            continue
        name = name_of_thread(process.pid, process.pid)
        mapped = {Path(area.name).name for area in procfs.areas_of(process.pid)}
        if process.memory.is_go:
            text = Dump(tree, process, machine_calls).of_go()
            waiters = [*waiters, *goroutines_in(text)]
            why_not = "it has printed none after SIGQUIT"
        elif "libjvm.so" in mapped:
            text = Dump(tree, process, machine_calls).of_jvm()
            waiters = with_java_places(waiters, text)
            why_not = "it has printed none after SIGQUIT"
        elif any(map(_PYTHON.fullmatch, mapped)):
            text, why_not = _ask_py_spy(process)
            waiters = with_python_places(waiters, text)
        else:
            text, why_not = "", "only Go, the JVM and Python can give them"
        if text:
            texts.append(f"the stacks of {name}, process {process.pid}:\n\n{text}")
        else:
            notes.append(f"no stacks of {name}: {why_not}")
    return ThreadsView(waiters, "\n\n".join(texts), notes)


def _ask_py_spy(process: Process) -> tuple[str, str]:
    """Return the stacks, or else why there are none.  py-spy only reads the memory of the process."""
    py_spy = shutil.which("py-spy")
    if py_spy is None:
        return "", "those of a Python process need py-spy on the PATH (pip install py-spy)"
    command = [py_spy, "dump", "--nonblocking", "--full-filenames", "--pid", str(process.pid)]
    try:
        done = subprocess.run(command, capture_output=True, text=True, errors="replace", timeout=PY_SPY_S, check=False)
    except (OSError, subprocess.TimeoutExpired) as error:
        return "", f"py-spy has failed: {error}"
    if done.returncode != 0:
        first_line, _, _ = done.stderr.strip().partition("\n")
        return "", f"py-spy has failed: {first_line}"
    return done.stdout, "py-spy has printed none"
