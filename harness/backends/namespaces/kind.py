"""Describes the backends for a subject with an adapter.  Modules that only real nodes need are imported when used."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

from harness.backends.backend import Backend
from harness.backends.kind import BackendKind, Finding
from harness.backends.support import DAMAGE, Support, other_protocol, support_of
from harness.plan.plan import Plan
from harness.subjects.subject import Subject, subject_obstacles


def _make(plan: Plan, subject: Subject, artifacts: Path | None) -> Backend:
    from harness.backends.local.machines import LocalMachines
    from harness.backends.namespaces.asyncio_control import AsyncioControl
    from harness.backends.namespaces.handlers import HANDLERS
    from harness.backends.namespaces.network import SwitchNetwork
    from harness.backends.real.backend import RealBackend
    from harness.backends.real.hosts import Hosts

    machines = LocalMachines(plan, subject)
    network = SwitchNetwork(machines, subject)
    control = AsyncioControl(machines, network, subject)
    return RealBackend(plan, Hosts(machines, network, control), subject, artifacts, handlers=HANDLERS)


def switch_support(backend: str, subject: Subject, own: Support) -> Support:
    """`own` has the backend's word on skew, and on any other fault that it does in its own way."""
    from harness.backends.local.disks import disk_support
    from harness.backends.namespaces.client_toxics import why_no_client_toxics
    from harness.backends.namespaces.handlers import HANDLERS
    from harness.backends.namespaces.lost_replies import why_no_lost_replies
    from harness.backends.namespaces.proxies import missing_tool
    from harness.backends.real.capabilities import handled_capabilities

    against = {
        **disk_support(spared=not subject.claims_durability),
        "toxic": missing_tool() if subject.ports else None,
        "client-toxic": why_no_client_toxics(),
        "lost-reply": why_no_lost_replies(),
        "byzantine": other_protocol(subject),
        "trigger": f"{subject.name} is {subject.kind.noun}, and does not report the steps that {{faults}} wait for",
        **own,
    }
    return support_of(backend, subject, {*handled_capabilities(HANDLERS), *disk_support(), *DAMAGE, "late"}, against)


def _support(plan: Plan, subject: Subject) -> Support:
    from harness.backends.namespaces.server_clocks import why_no_skew

    return switch_support("local", subject, {"skew": why_no_skew(subject)})


def _obstacles(plan: Plan, subject: Subject) -> list[str]:
    from harness.backends.namespaces.proxies import check_ports
    from harness.backends.real.capabilities import too_many_nodes

    check_ports(plan, subject)
    return [*subject_obstacles(plan, subject), *too_many_nodes(plan), *filter(None, [_setup_obstacle(subject)])]


def _setup_obstacle(subject: Subject) -> str | None:
    finding = next(_examine())
    return None if finding.ok else f"{subject.name} needs network namespaces: {finding.seen}; {finding.remedy}"


def _examine() -> Iterator[Finding]:
    from harness.backends.namespaces.doctor import namespaces, nftables
    from harness.backends.namespaces.faketime import libfaketime
    from harness.backends.namespaces.server_clocks import vdso

    yield namespaces()
    if namespaces().ok:
        yield nftables()
    yield libfaketime()
    yield vdso()


PROCESSES = BackendKind(
    make=_make,
    support=_support,
    obstacles=_obstacles,
    setup_obstacle=_setup_obstacle,
    examine=_examine,
    ready={"local with an adapter": ("namespaces",)},
)
