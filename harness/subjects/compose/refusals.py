"""Refuses the services that would reach beyond their cluster, or that the switch cannot connect.

`keys.py` says which keys are refused.  Only binds and addresses need a closer look at their values.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from ipaddress import IPv4Address
from pathlib import Path, PurePosixPath
from typing import NamedTuple

from harness.subjects.compose.keys import LEAVE_OUT, REFUSED, UNUSED
from harness.subjects.compose.project import ComposeProject, Container
from harness.subjects.compose.used_keys import uses_in
from harness.support.errors import BadInput

ENGINE_SOCKETS = tuple(map(PurePosixPath, ("/var/run/docker.sock", "/run/docker.sock")))
KERNEL_DIRECTORIES = ("/dev", "/proc", "/sys")
FURTHER_FILE = (
    "to change this only for the test, save these lines as test.yaml, and add that file to `compose` in the subject "
    "file, or to `init` by a second --compose:"
)


class Refusal(NamedTuple):
    place: str
    problem: str
    way_out: str
    service: str = ""
    override: str = ""
    """What a further compose file can set for `service`, in YAML."""

    @property
    def message(self) -> str:
        return f"{self.problem}; in this or a further compose file, {self.way_out}"


def check_services(project: ComposeProject, source: str) -> None:
    """Raise BadInput for all that no run can have."""
    refuse(service_refusals(project, source), project)


def refuse(refusals: Iterable[BadInput], project: ComposeProject | None = None) -> None:
    """Raise the first refusal, with each other one as a note, so that the user can mend them all in one go.

    With `project`, the last notes are a further compose file that overrides the refused keys.
    """
    distinct = list({str(refusal): refusal for refusal in refusals}.values())  # copies of a service have the same
    if not distinct:
        return
    first, *others = distinct
    for other in others:
        first.add_note(str(other))
    for line in _further_file(_refusals_in(project)) if project else ():
        first.add_note(line)
    raise first


def _further_file(refusals: Iterable[Refusal]) -> list[str]:
    overrides: dict[str, dict[str, None]] = {}
    for refusal in refusals:
        if refusal.override:
            overrides.setdefault(refusal.service, {})[refusal.override] = None
    if not overrides:
        return []
    lines = [FURTHER_FILE, "  services:"]
    for service, own in overrides.items():
        lines.append(f"    {service}:")
        lines += [f"      {override}" for override in ([UNUSED] if UNUSED in own else own)]
    return lines


def service_refusals(project: ComposeProject, source: str) -> Iterator[BadInput]:
    for refusal in _refusals_in(project):
        yield BadInput(source, refusal.place, refusal.message)


def _refusals_in(project: ComposeProject) -> list[Refusal]:
    owners: dict[IPv4Address, str] = {}
    refusals = list(_refused_keys(project, simulated=False))
    for container in (*project.nodes, *project.jobs):
        refusals += [*_refused_binds(container), *_wrong_addresses(container, owners)]
    return refusals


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
            way_out, override = (text.format(key=place[-1]) for text in (row.way_out, row.override))
            yield Refusal(".".join(place), problem, way_out, place[1], override if place[0] == "services" else "")


def _refused_binds(container: Container) -> Iterator[Refusal]:
    for mount in container.spec.get("volumes", ()):
        if mount["type"] != "bind":
            continue
        if why := why_no_bind(Path(mount["source"]), read_only=bool(mount.get("read_only"))):
            place = f"services.{container.service}.volumes"
            yield Refusal(place, why, f"remove that entry or {LEAVE_OUT}", container.service, UNUSED)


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
