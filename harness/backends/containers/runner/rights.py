"""Makes the runner's container, with all that it may do beyond a plain one.

docs/guides/images.md lists these rights.
"""

from __future__ import annotations

import sys
from collections.abc import Iterable
from pathlib import Path
from typing import Any

from docker.types import LogConfig, Mount

from harness.backends.containers.runner.record import LABEL, Record
from harness.backends.containers.tools import tool_options
from harness.support.engine_choice import chosen_engine

INIT = [sys.executable, "-P", "-m", "harness.backends.containers.runner.init"]
ENGINE = Path("/run/knhk/docker.sock")
"""Where the runner has the engine's socket."""
CAPABILITIES = ["SYS_ADMIN", "NET_ADMIN"]
"""For mounts and for entering namespaces; for the switch's interfaces."""
LOOP_DEVICES = ["b 7:* rwm", "c 10:237 rwm"]
READ_ONLY_IN_PROC = ["/proc/bus", "/proc/fs", "/proc/irq", "/proc/sysrq-trigger"]
"""The engine's own list, without /proc/sys.  The settings of each node's network lie there."""


def make_runner(client: Any, record: Record, mounts: Iterable[Mount]) -> str:
    """Make the container, and return its id.  Raises HostError and the engine's errors."""
    tools = tool_options(client)
    engine = Mount(str(ENGINE), str(chosen_engine().socket), type="bind")
    by_target = {mount["Target"]: mount for mount in (*tools["mounts"], *mounts, engine)}
    host = client.api.create_host_config(
        network_mode="none",
        cap_add=CAPABILITIES,
        device_cgroup_rules=LOOP_DEVICES,
        security_opt=["apparmor=unconfined"],  # the engine's profile forbids all mounts
        mounts=list(by_target.values()),
        log_config=LogConfig(type=LogConfig.types.JSON),
    )
    host["ReadonlyPaths"] = READ_ONLY_IN_PROC  # the library has no argument for it
    made = client.api.create_container(
        tools["image"],
        name=record.name,
        entrypoint=[*INIT, "run", record.encode()],
        environment={**tools["environment"], "DOCKER_HOST": f"unix://{ENGINE}"},
        labels={LABEL: record.encode()},
        host_config=host,
        use_config_proxy=False,
    )
    return str(made["Id"])
