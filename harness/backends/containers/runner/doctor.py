"""Examines for the command `doctor` what an adapter's containers need: the kind of engine, and root or the runner."""

from __future__ import annotations

import json
import sys
from collections.abc import Iterator
from tempfile import TemporaryFile
from typing import Any

from harness.backends.containers.runner.engines import engine_info, is_desktop, why_unfit
from harness.backends.containers.runner.launch import run_in_runner
from harness.backends.containers.runner.need import is_root
from harness.backends.containers.tools import ELSEWHERE
from harness.backends.kind import Finding
from harness.backends.local.disk_image import disk_images
from harness.backends.namespaces.doctor import namespaces
from harness.support.errors import HostError
from harness.support.places import ROOT

ENGINE, RUNNER, DISKS, NAMES = "engine", "runner", "runner's disks", "names"
TESTED_VERSIONS = ("20.10.", "26.", "28.", "5.")
"""The last is that of Podman."""
TRY = f"import sys; sys.path.insert(0, {str(ROOT)!r}); from {__name__} import examine_inside; examine_inside()"


def examine() -> Iterator[Finding]:
    try:
        info = engine_info()
    except HostError:
        yield Finding(False, RUNNER, "needs Docker")
        return
    problem = why_unfit(info)
    yield Finding(problem is None, ENGINE, describe(info), problem or "")
    if problem:
        yield Finding(False, RUNNER, "needs another engine")
    elif is_root():
        found = namespaces()
        yield Finding(found.ok, RUNNER, "root needs none" if found.ok else "needs namespaces")
        if found.ok:
            yield _names()
    else:
        yield from _try_runner()


def describe(info: dict[str, Any]) -> str:
    """Return the facts about an engine, and which of them differ from the engines that the harness is tested on."""
    version, cgroups = info.get("ServerVersion", "?"), info.get("CgroupVersion", "1")
    security = " ".join(info.get("SecurityOptions") or ())
    untested = {
        "Docker Desktop": is_desktop(info),
        "this version": not version.startswith(TESTED_VERSIONS),
        "cgroup v2": cgroups == "2",
        "AppArmor": "name=apparmor" in security,
        "SELinux": "name=selinux" in security,
        "this CPU": info.get("Architecture") != "x86_64",
    }
    facts = f"{version} on {info.get('OperatingSystem', '?')}, {info.get('Architecture', '?')}, cgroup v{cgroups}"
    differences = ", ".join(name for name, differs in untested.items() if differs)
    return f"{facts}; the harness is not tested with {differences}" if differences else facts


def _try_runner() -> Iterator[Finding]:
    with TemporaryFile("w+") as output:
        try:
            ended = run_in_runner([sys.executable, "-P", "-c", TRY], descriptors=(0, output.fileno(), output.fileno()))
        except HostError as error:
            yield Finding(False, RUNNER, str(error))
            return
        output.seek(0)
        last_line = output.read().strip().rpartition("\n")[2]
    if ended.interrupted:
        raise KeyboardInterrupt
    if ended.code:
        yield Finding(False, RUNNER, f"ended with {ended.code}: {last_line}", ELSEWHERE)
        return
    network, disks, names = (Finding(*fields) for fields in json.loads(last_line))
    yield Finding(network.ok, RUNNER, "started, and made a node's network" if network.ok else network.seen)
    yield Finding(disks.ok, DISKS, disks.seen, "power loss needs e2fsprogs, mount and the kernel module loop")
    yield names


def _names() -> Finding:
    from harness.backends.containers.trial import try_names  # it needs Linux

    problem = try_names()
    if problem is None:
        return Finding(True, NAMES, "a container has reached another by its name")
    return Finding(False, NAMES, problem, "" if ELSEWHERE in problem else ELSEWHERE)


def examine_inside() -> None:
    json.dump([namespaces(), disk_images(), _names()], sys.stdout)
