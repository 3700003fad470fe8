"""Makes holders: containers of ours that only sleep, each with an empty network that other containers join.

Under Docker, a container that joins gets the holder's host name, /etc/hosts and /etc/resolv.conf.  Podman differs:

    It shares no files of a holder that was made without a network.  So that holder is made in the default network,
    and leaves it before the start.
    It never shares the host name.  So each container gets the name itself, which Docker would refuse.
"""

from __future__ import annotations

from typing import Any

from harness.backends.containers.tools import SLEEP, holder_pid_mode, tool_options
from harness.backends.docker.workshop import Workshop

DEFAULT_NETWORK = "bridge"


def make_holder(workshop: Workshop, name: str, **options: Any) -> Any:
    """`options` are those of the SDK that belong to a network.  Raises HostError and the engine's errors."""
    options |= tool_options(workshop.client)
    network = DEFAULT_NETWORK if workshop.is_podman else "none"
    holder = workshop.make_plain_container(
        name, options.pop("image"), SLEEP, network_mode=network, pid_mode=holder_pid_mode(), **options
    )
    if workshop.is_podman:
        workshop.client.api.disconnect_container_from_network(holder.id, DEFAULT_NETWORK)
    return holder


def joining_options(workshop: Workshop, holder: Any) -> dict[str, str]:
    """Return the options of a container in the holder's network.  The SDK and Compose have the same names for them."""
    options = {"network_mode": f"container:{holder.id}"}
    if workshop.is_podman:
        options["hostname"] = holder.attrs["Config"]["Hostname"]
    return options
