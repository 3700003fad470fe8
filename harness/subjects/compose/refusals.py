"""Refuses the services that would reach beyond their cluster, or that the switch cannot connect.

`keys.py` says which keys are refused.  Only binds and addresses need a closer look at their values.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from ipaddress import IPv4Address
from pathlib import Path, PurePosixPath
from typing import NamedTuple

from harness.subjects.compose.keys import LEAVE_OUT, REFUSED
from harness.subjects.compose.project import ComposeProject, Container
from harness.subjects.compose.used_keys import uses_in
from harness.support.errors import BadInput

ENGINE_SOCKETS = tuple(map(PurePosixPath, ("/var/run/docker.sock", "/run/docker.sock")))
KERNEL_DIRECTORIES = ("/dev", "/proc", "/sys")


class Refusal(NamedTuple):
    place: str
    problem: str
    way_out: str

    @property
    def message(self) -> str:
        return f"{self.problem}; in this or a further compose file, {self.way_out}"


def check_services(project: ComposeProject, source: str) -> None:
    """Raise BadInput for all that no run can have."""
    refuse(service_refusals(project, source))


def refuse(refusals: Iterable[BadInput]) -> None:
    """Raise the first refusal, with each other one as a note, so that the user can mend them all in one go."""
    distinct = list({str(refusal): refusal for refusal in refusals}.values())  # copies of a service have the same
    if not distinct:
        return
    first, *others = distinct
    for other in others:
        first.add_note(str(other))
    raise first


def service_refusals(project: ComposeProject, source: str) -> Iterator[BadInput]:
    owners: dict[IPv4Address, str] = {}
    refusals = list(_refused_keys(project, simulated=False))
    for container in (*project.nodes, *project.jobs):
        refusals += [*_refused_binds(container), *_wrong_addresses(container, owners)]
    for refusal in refusals:
        yield BadInput(source, refusal.place, refusal.message)


def why_not_simulated(project: ComposeProject) -> Iterator[str]:
    """Yield a line for each key that needs real containers."""
    for refusal in _refused_keys(project, simulated=True):
        yield f"{refusal.place}: {refusal.message}"
    for container in (*project.nodes, *project.jobs):
        networks = container.spec.get("networks", {}).values()
        if sum(bool((options or {}).get("ipv4_address")) for options in networks) > 1:
            yield f"services.{container.service}.networks has several addresses, and a simulated container has one"


def _refused_keys(project: ComposeProject, *, simulated: bool) -> Iterator[Refusal]:
    for place, value, row in uses_in(project):
        if row is not None and row.effect(simulated=simulated) is REFUSED:
            problem = f'"{value}" {row.remark}' if isinstance(value, str) else row.remark
            yield Refusal(".".join(place), problem, row.way_out.format(key=place[-1]))


def _refused_binds(container: Container) -> Iterator[Refusal]:
    for mount in container.spec.get("volumes", ()):
        if mount["type"] != "bind":
            continue
        if why := why_no_bind(Path(mount["source"]), read_only=bool(mount.get("read_only"))):
            yield Refusal(f"services.{container.service}.volumes", why, f"remove that entry or {LEAVE_OUT}")


def _wrong_addresses(container: Container, owners: dict[IPv4Address, str]) -> Iterator[Refusal]:
    """Only the engine would check these, and it makes no network in a run.  `owners` collects the addresses."""
    for network, options in container.spec.get("networks", {}).items():
        if not (given := (options or {}).get("ipv4_address")):
            continue
        place = f"services.{container.service}.networks.{network}.ipv4_address"
        try:
            owner = owners.setdefault(IPv4Address(given), container.name)
        except ValueError:
            yield Refusal(place, f'"{given}" is no IPv4 address', "write one such as 172.28.0.5")
            continue
        if owner != container.name:
            yield Refusal(place, f"{owner} and {container.name} both have {given}", "give each container its own")


def why_no_bind(source: Path, *, read_only: bool) -> str | None:
    """A socket carries requests even if it is bound read-only."""
    if source.suffix == ".sock" or _is_socket(source):
        return f"the socket {source} leads out of the cluster"
    if any(socket.is_relative_to(source) for socket in ENGINE_SOCKETS):
        return f"{source} holds the engine's socket, which leads out of the cluster"
    if not read_only and any(map(source.is_relative_to, KERNEL_DIRECTORIES)):
        return f"{source} is writable, and a run cannot copy it"
    return None


def _is_socket(path: Path) -> bool:
    try:
        return path.is_socket()
    except OSError:  # the engine may see what the user cannot
        return False
