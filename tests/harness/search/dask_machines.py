"""A Dask cluster whose workers are like other machines: each has its own network, and does not see the client's files.

The scheduler and the client share one more network namespace.  Nothing here can reach the network of this machine.
"""

import os
import shlex
import shutil
import signal
import subprocess
import sys
import time
from contextlib import ExitStack, suppress
from pathlib import Path

SCHEDULER = "10.77.0.1"
ADDRESS = f"tcp://{SCHEDULER}:8786"
QUIET = "--no-dashboard --dashboard-address 127.0.0.1:0"
AS_ROOT = [] if os.geteuid() == 0 else ["--map-root-user"]
PATH = f"{os.environ['PATH']}:/usr/sbin:/sbin"


def obstacle():
    if not shutil.which("unshare") or not shutil.which("ip", path=PATH):
        return "needs unshare and ip"
    trial = ["unshare", *AS_ROOT, "--net", "--mount", "ip", "link", "add", "type", "veth"]
    if subprocess.run(trial, env={"PATH": PATH}, capture_output=True, check=False).returncode:
        return "needs network and mount namespaces"
    return None


def wait_until(is_true, what):
    until = time.monotonic() + 120
    while not is_true():
        assert time.monotonic() < until, f"waited in vain for {what}"
        time.sleep(0.05)


class Machines(ExitStack):
    """The workers see the folder `hidden` as empty.  `logs` gets a file for each process."""

    def __init__(self, hidden, logs):
        super().__init__()
        self.hidden, self.logs, self._workers = hidden, logs, 0

    def __enter__(self):
        network = f"ip link set lo up && ip address add {SCHEDULER}/32 dev lo && echo ready && exec sleep 3600"
        self._hub = self._start("hub", ["unshare", *AS_ROOT, "--net", "sh", "-c", network])
        self._await_log("hub", "ready")
        command = f"-P -m distributed.cli.dask_scheduler --host {SCHEDULER} {QUIET}"
        self.scheduler = self._start("scheduler", self._in_hub(sys.executable, *command.split()))
        return self

    def worker(self, name, *, before="true", **variables):
        """Start a worker.  The shell command `before` runs on its machine."""
        self._workers += 1
        near, far, link = f"10.77.{self._workers}.1", f"10.77.{self._workers}.2", f"veth{self._workers}"
        dask = f"-P -m distributed.cli.dask_worker {ADDRESS} --name {name} --host {far} --nthreads 1 --no-nanny {QUIET}"
        script = f"""
            echo unshared; read connected; set -e
            ip link set lo up; ip address add {far}/24 dev eth0; ip link set eth0 up; ip route add default via {near}
            mount -t tmpfs none {shlex.quote(str(self.hidden))}; cd {shlex.quote(str(self.hidden))}; mkdir tmp
            export TMPDIR="$PWD/tmp"; {before}
            exec {shlex.quote(sys.executable)} {dask}
        """
        process = self._start(name, self._in_hub("unshare", "--net", "--mount", "sh", "-c", script), **variables)
        self._await_log(name, "unshared")
        connect = f"ip link add {link} type veth peer name eth0 netns {process.pid}"
        connect += f" && ip address add {near}/24 dev {link} && ip link set {link} up"
        subprocess.run(self._in_hub("sh", "-c", connect), env={"PATH": PATH}, check=True)
        process.stdin.close()
        self._await_log(name, "Registered to")
        return process

    def sweep(self, project, options, **variables):
        """Begin a sweep in the folder `project`.  `result` waits for its end."""
        command = self._in_hub(sys.executable, "-P", "-m", "harness", "sweep", *options.split(), "--dask", ADDRESS)
        return self._start("sweep", command, cwd=project, **variables)

    def result(self, sweep):
        return sweep.wait(200), self.log("sweep")

    def log(self, name):
        return Path(self.logs, f"{name}.log").read_text()

    def _in_hub(self, *command):
        as_user = ["--user", "--preserve-credentials"] if AS_ROOT else []
        return ["nsenter", f"--target={self._hub.pid}", *as_user, "--net", *command]

    def _await_log(self, name, words):
        wait_until(lambda: words in self.log(name), f"{words!r} of {name}")

    def _start(self, name, command, cwd=None, **variables):
        with Path(self.logs, f"{name}.log").open("w") as log:
            environment = os.environ | {"PATH": PATH} | variables
            process = subprocess.Popen(
                command, cwd=cwd, env=environment, stdin=subprocess.PIPE, stdout=log, stderr=log, start_new_session=True
            )
        self.callback(end, process)
        return process


def end(process):
    with suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGKILL)
    process.stdin.close()
    process.wait()
