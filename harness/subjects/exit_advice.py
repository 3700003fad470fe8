"""Finds where a user would write `restart` and `depends_on`.  A failure names that place if a node ends by itself."""

from __future__ import annotations

from checkers.history import MissingPolicy
from harness.subjects.subject import Subject


def missing_policies(subject: Subject, nodes: int) -> list[MissingPolicy]:
    """Return the nodes that could have a restart policy, and have none.  An explicit "no" needs no advice."""
    if not subject.kind.has_adapter or subject.file is None or nodes < 2:
        return []
    if subject.compose_project is not None:
        return _of_services(subject)
    if len(subject.roles) < 2:
        return [] if subject.on_node(0).restart else [MissingPolicy(tuple(range(nodes)), subject.file.name)]
    return [
        MissingPolicy(role.nodes, f"[roles.{role.name}] of {subject.file.name}", not table.depends_on)
        for role, table in zip(subject.layout, subject.roles.values(), strict=True)
        if not table.restart
    ]


def _of_services(subject: Subject) -> list[MissingPolicy]:
    assert subject.compose_project is not None
    containers = subject.compose_project.nodes
    specs = {container.service: container.spec for container in containers}
    files = " or ".join(file.name for file in subject.compose_files)
    missing = []
    for service, spec in specs.items():
        if "restart" in spec or "restart_policy" in spec.get("deploy", {}):
            continue
        nodes = tuple(number for number, container in enumerate(containers) if container.service == service)
        conditions = {dependency["condition"] for dependency in spec.get("depends_on", {}).values()}
        could_wait = len(specs) > 1 and "service_healthy" not in conditions
        missing.append(MissingPolicy(nodes, f"the service {service} of {files}", could_wait, is_service=True))
    return missing
