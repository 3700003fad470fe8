"""Describes the backend `docker` for the registry.  Modules that only containers need are imported when used."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

from harness.backends.backend import Backend
from harness.backends.kind import BackendKind, Cleaned, Finding
from harness.backends.support import Support
from harness.plan.plan import Plan
from harness.subjects.subject import REFERENCE, Subject


def _make(plan: Plan, subject: Subject, artifacts: Path | None) -> Backend:
    from harness.backends.docker.hosts import DockerHosts
    from harness.backends.real.backend import RealBackend

    return RealBackend(plan, DockerHosts(plan, subject), subject, artifacts)


def _support(plan: Plan, subject: Subject) -> Support:
    from harness.backends.docker.requirements import CAPABILITIES
    from harness.backends.real.capabilities import real_support, wrong_wiring_reason

    against = {} if plan.cluster.wiring == "direct" else {"filter": wrong_wiring_reason("docker", "direct")}
    return real_support("docker", plan, subject, CAPABILITIES, against)


def _obstacles(plan: Plan, subject: Subject) -> list[str]:
    from harness.backends.docker.requirements import missing_here, overlaps
    from harness.backends.real.capabilities import real_node_obstacles, subject_versions

    subjects = subject_versions(plan, subject)
    no_image = [
        f"{version.name} names no image for containers"
        for version in subjects
        if not version.image and version != REFERENCE
    ]
    telemetry = ["the docker backend collects no telemetry"] if "telemetry" in plan.cluster.observe else []
    here = [f"the docker backend lacks {what}" for version in subjects for what in missing_here(plan, version)]
    together = [f"the docker backend cannot do {pair}" for pair in overlaps(plan)]
    return [*real_node_obstacles(plan, subject), *here, *no_image, *together, *telemetry]


def _setup_obstacle(subject: Subject) -> str | None:
    from harness.backends.docker.engine import NODE_IMAGE, RELAY_IMAGE, problem_here

    return problem_here((RELAY_IMAGE,) if subject.image else (NODE_IMAGE, RELAY_IMAGE))


def _clean(everything: bool) -> Cleaned:
    from harness.backends.docker.engine import is_expected
    from harness.backends.docker.leftovers import remove_leftovers

    done = remove_leftovers(everything=everything)
    return done._replace(unseen=[f"containers: {line}" for line in done.unseen], expected=is_expected())


def _examine() -> Iterator[Finding]:
    from harness.backends.docker.doctor import examine

    return examine()


DOCKER = BackendKind(
    make=_make,
    support=_support,
    obstacles=_obstacles,
    setup_obstacle=_setup_obstacle,
    hosts=lambda subject: bool(subject.image) or subject == REFERENCE,
    clean=_clean,
    examine=_examine,
    ready={"docker": ("Docker", "images", "control ports")},
)
