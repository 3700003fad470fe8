"""The programs of one unmodified server as containers, and the container that holds their network."""

from __future__ import annotations

import re
import secrets
import shutil
import signal
import subprocess
import threading
import time
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple

import psutil
from docker.errors import NotFound
from docker.types import Mount

from harness.backends.docker.engine import TIMEOUT_S, engine_errors
from harness.backends.docker.workshop import Workshop
from harness.backends.local.processes import Process, started_at
from harness.backends.namespaces.programs import Launch, find_program
from harness.support.errors import HostError

TOOLS = "/.knhk"
ELSEWHERE = "an adapter needs a Docker engine that shares processes and the temporary directory with the harness"


class Holder(NamedTuple):
    """A container that only sleeps, as the image's user.  So a node has its address before its programs start."""

    id: str
    namespace: str
    user: int
    group: int


def copy_sleep(tools: Path) -> list[str]:
    """Copy this machine's `sleep` with its libraries.  Return a command that runs it in any image, from TOOLS."""
    sleep = find_program("sleep", tools)
    listed = subprocess.run(["ldd", sleep], capture_output=True, text=True, timeout=TIMEOUT_S).stdout
    files = [Path(path) for path in (sleep, *re.findall(r"(/\S+) \(0x", listed))]
    tools.mkdir()
    for path in (tools, *(shutil.copyfile(file, tools / file.name) for file in files)):
        path.chmod(0o755)
    loader = next((file.name for file in files if file.name.startswith(("ld-", "ld64"))), None)
    return [*([f"{TOOLS}/{loader}", "--library-path", TOOLS] if loader else []), f"{TOOLS}/sleep", str(2**31 - 1)]


def start_holder(workshop: Workshop, image: str, name: str, tools: Path, sleep: list[str]) -> Holder:
    """Raises HostError."""
    with engine_errors(f"image {image}"):
        mounts = [Mount(TOOLS, str(tools), type="bind", read_only=True)]
        container = workshop.make_plain_container(
            _unique(f"{name}-network"), image, sleep, hostname=name, network_mode="none", mounts=mounts
        )
        pid = _start(container)
    with suppress(OSError, psutil.Error):
        if tools.samefile(f"/proc/{pid}/root{TOOLS}"):  # else the id is that of another process here
            process = psutil.Process(pid)
            return Holder(container.id, f"/proc/{pid}/ns/net", process.uids().real, process.gids().real)
    raise HostError(f"the container of {name} does not run here: {ELSEWHERE}")


def _unique(name: str) -> str:
    return f"{name}-{secrets.token_hex(3)}"


def _start(container: Any) -> int:
    """Return the id of the container's first process, or 0 if it has ended already."""
    container.start()
    container.reload()
    return int(container.attrs["State"]["Pid"])


class Containers(Process):
    """One container per command, in the network of `holder`.  Signals go straight to the processes, as on `local`."""

    def __init__(self, workshop: Workshop, image: str, holder: Holder, launch: Launch, *, log: Path) -> None:
        self.log = log
        self.lost: str | None = None
        """Why a container's end cannot be seen.  This is a problem of the machine, and no crash."""
        self._ending = False
        self._containers: list[Any] = []
        self._inits: list[psutil.Process] = []
        self._followers: list[threading.Thread] = []
        self._codes: list[int] = []
        for command in launch.commands:
            with engine_errors(f"{command[0]} in image {image}"):
                container = workshop.make_plain_container(
                    _unique(launch.name),
                    image,
                    command,
                    init=True,  # the first process of a container would ignore SIGTERM
                    network_mode=f"container:{holder.id}",
                    environment=launch.environment,
                    working_dir=launch.directory,
                    mounts=[Mount(target, source, type="bind") for target, source in launch.binds.items()],
                )
                self._containers.append(container)
                self.id: str = container.id
                output = container.attach(stream=True)
                self.pid = _start(container)
            with suppress(psutil.Error):
                self._inits.append(psutil.Process(self.pid))
            self._followers.append(threading.Thread(target=self._follow, args=(container, output), daemon=True))
            self._followers[-1].start()

    def _follow(self, container: Any, output: Any) -> None:
        try:
            with engine_errors(f"container {container.name}"), self.log.open("ab", buffering=0) as log:
                log.writelines(output)
                output.close()
                code = container.wait()["StatusCode"]
            self._codes.append(128 - code if 128 < code < 128 + signal.SIGRTMIN else code)
            if code and not self._ending:  # the node crashes as a whole
                self.signal(signal.SIGKILL)
        except HostError as error:
            self.lost = str(error)

    def exit_code(self) -> int | None:
        codes = self._codes.copy()
        return next(filter(None, codes), 0 if len(codes) == len(self._followers) else None)

    def members(self) -> list[int]:
        found = []
        for init in self._inits:
            with suppress(psutil.Error):
                found += [child.pid for child in init.children(recursive=True) if started_at(child.pid)]
        return found

    def resident_bytes(self) -> int:
        total = 0
        for pid in self.members():
            with suppress(psutil.Error):
                total += psutil.Process(pid).memory_info().rss
        return total

    def _wait(self, seconds: float) -> None:
        until = time.monotonic() + seconds
        for follower in self._followers:
            follower.join(max(0, until - time.monotonic()))

    def kill(self) -> None:
        for init in self._inits:
            with suppress(psutil.NoSuchProcess):
                init.kill()
        self._wait(TIMEOUT_S)
        containers, self._containers = self._containers, []
        for container in containers:
            with engine_errors(f"container {container.name}"), suppress(NotFound):
                container.remove(force=True, v=True)

    def terminate(self, wait_s: float) -> int:
        self._ending = True
        self.signal(signal.SIGCONT)
        self.signal(signal.SIGTERM)
        self._wait(wait_s)
        self.kill()
        return self.exit_code() or 0
