"""Runs soak.toml in containers, and prints the memory and the open files of each node once a minute.

    python tests/soak [arguments of `knhk run`]

It needs root, to look into the containers' processes, and no other node of the mesh may run on the machine.
"""

import subprocess
import sys
import time
from contextlib import suppress
from pathlib import Path

import psutil

HERE = Path(__file__).parent


def nodes():
    """Yield a line for each node's process, oldest first."""
    for process in sorted(
        psutil.process_iter(["cmdline", "name", "create_time"]), key=lambda one: one.info["create_time"]
    ):
        if "python" in process.info["name"] and "knhk_mesh" in (process.info["cmdline"] or ()):
            with suppress(psutil.Error):
                age_s = time.time() - process.info["create_time"]
                yield f"{process.memory_info().rss / 1e6:4.0f} MB, {process.num_fds():3} files, {age_s:4.0f} s old"


def main():
    command = [sys.executable, "-m", "harness", "run", str(HERE / "soak.toml"), "--backend", "docker", *sys.argv[1:]]
    began = time.monotonic()
    with subprocess.Popen(command, cwd=HERE.parent.parent) as run:
        while True:
            try:
                return run.wait(timeout=60)
            except subprocess.TimeoutExpired:
                print(f"minute {(time.monotonic() - began) / 60:2.0f}: {' | '.join(nodes())}", flush=True)


if __name__ == "__main__":
    sys.exit(main())
