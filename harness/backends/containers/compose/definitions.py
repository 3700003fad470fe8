"""Reads the keys of a service that the harness carries out itself, and rewrites the others for Compose."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from harness.backends.dns.settings import RESOLVER
from harness.subjects.compose.keys import is_for_compose
from harness.subjects.compose.project import Container, Spec
from harness.subjects.restart_policy import RestartPolicy, policy_named

HOST_GATEWAY = "192.0.2.1"
"""Stands for this machine.  The address is reserved for examples, and no route leads there."""
HOSTNAME_CHARACTERS_MAX = 63


def literal(text: str) -> str:
    """Return a text of the project as it is meant.  `docker compose config` doubles each `$`."""
    return text.replace("$$", "$")


def escaped(text: str) -> str:
    return text.replace("$", "$$")


def hostname_of(container: Container) -> str:
    return str(container.spec.get("hostname", container.name[:HOSTNAME_CHARACTERS_MAX]))


def restart_policy(spec: Spec) -> RestartPolicy:
    if (table := spec.get("deploy", {}).get("restart_policy")) is not None:
        return policy_named(f"{table.get('condition', 'any')}:{table.get('max_attempts') or 0}")
    return policy_named(spec.get("restart", "no"))


def needs_compose_to_start(spec: Spec) -> bool:
    """Compose writes the configs and secrets that are no files when it starts a container."""
    return any(key in spec for key in ("configs", "secrets"))


def host_entries(container: Container, ip: str) -> list[tuple[str, str]]:
    """Return the names and the address of each line that the container's /etc/hosts has beside those of localhost."""
    spec, hostname = container.spec, hostname_of(container)
    entries = []
    for entry in spec.get("extra_hosts", ()):
        name, _, address = entry.partition("=" if "=" in entry else ":")
        entries.append((name, HOST_GATEWAY if address == "host-gateway" else address))
    own_names = f"{hostname}.{spec['domainname']} {hostname}" if "domainname" in spec else hostname
    return [*entries, (own_names, ip)]


def hosts_lines(container: Container, ip: str) -> list[str]:
    """Return the container's whole /etc/hosts."""
    local = ["127.0.0.1\tlocalhost", "::1\tlocalhost ip6-localhost ip6-loopback"]
    return local + [f"{address}\t{names}" for names, address in host_entries(container, ip)]


def holder_options(container: Container, ip: str) -> dict[str, Any]:
    """Return the SDK's options for the container's holder.  A container in another's network takes these from there."""
    spec, hostname = container.spec, hostname_of(container)
    return {
        "hostname": hostname,
        "domainname": spec.get("domainname"),
        "extra_hosts": [f"{names}:{address}" for names, address in host_entries(container, ip)],
        "dns": [RESOLVER],
        "dns_search": spec.get("dns_search", ["."]),  # a dot keeps this machine's domains out
        "dns_opt": ["ndots:0", *spec.get("dns_opt", ())],
    }


def rewritten(
    spec: Spec,
    *,
    image: str,
    name: str,
    holder: str,
    mounts: list[Spec],
    environment: Mapping[str, str],
    labels: Mapping[str, str],
) -> Spec:
    """Return the service for one container, `name`, in the network of `holder`.  It has only these `mounts`."""
    kept = {key: value for key, value in spec.items() if is_for_compose(key)}
    return kept | {
        "image": image,
        "container_name": name,
        "network_mode": f"container:{holder}",
        "volumes": mounts,
        "environment": {**spec.get("environment", {}), **environment},
        "labels": {**spec.get("labels", {}), **labels},
        "deploy": {"resources": spec.get("deploy", {}).get("resources", {})},
        "healthcheck": {"disable": True},
        "logging": {"driver": "none"},  # the harness reads the output as it comes
    }
