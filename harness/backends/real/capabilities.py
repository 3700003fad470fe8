"""The faults that real nodes of a subject allow, and the reasons why a plan cannot run on them."""

from __future__ import annotations

from collections.abc import Iterable

from faults.kinds.kind import BaseFault
from faults.kinds.upgrade import Upgrade
from harness.backends.real.handlers import HANDLERS
from harness.backends.real.relay_toxics import CAPABILITIES as LINK_CAPABILITIES
from harness.backends.real.relay_toxics import is_shaped
from harness.backends.support import DAMAGE, Support, possible, support_of
from harness.node import FRAME_BYTES_MAX
from harness.plan.network import ordinary_link
from harness.plan.plan import Plan, link_limit, nodes_under
from harness.subjects.subject import Subject, frame_limit, previous_of, subject_obstacles

NODES_MAX = 16
"""Real nodes share the cores of one machine, so there cannot be many."""
OFFERS_OF_ALL_VERSIONS = ("events", "visibility", "stable")
"""If the subject offers these, checkers expect them of every node."""
OPTIONAL_CAPABILITIES = (
    "filter", "disconnect", "late", "kill-lose-unsynced", "kill-torn", "disk-sync", "slow-disk", *DAMAGE,
    "pause-thread",
)  # fmt: skip
"""These need more than all real nodes have."""


def handled_capabilities(handlers: Iterable[type[BaseFault]]) -> set[str]:
    return {name for fault in handlers for name in fault.capabilities()}.difference(OPTIONAL_CAPABILITIES)


def real_support(backend: str, plan: Plan, subject: Subject, more: Iterable[str], against: Support) -> Support:
    """Return the support of nodes behind relays.  The backend has `more` capabilities, and reasons `against`."""

    def needs(offer: str) -> str | None:
        return None if offer in subject.offers else f"{subject.name} does not offer {offer}, which {{faults}} need"

    transport, has = plan.cluster.transport, handled_capabilities(HANDLERS).union(more)
    reasons = {"skew": needs("clock"), "byzantine": needs("byzantine")}
    if "trigger" in has:
        reasons["trigger"] = needs("failpoints")
    if plan.cluster.wiring != "relayed":
        reasons |= dict.fromkeys(("stranger", "twins", "wrong-key"), wrong_wiring_reason(backend, "relayed"))
    if transport == "tcp":
        only_udp = set(LINK_CAPABILITIES["quic"]).difference(LINK_CAPABILITIES["tcp"])
        reasons |= dict.fromkeys(only_udp, f"the {backend} backend has no {{faults}} over tcp")
    return support_of(backend, subject, has, {**reasons, **against})


def wrong_wiring_reason(backend: str, wiring: str) -> str:
    return f'the {backend} backend has {{faults}} only with wiring = "{wiring}"'


def capabilities(plan: Plan, subject: Subject) -> tuple[str, ...]:
    return possible(real_support("local", plan, subject, ("trigger",), {}))


def subject_versions(plan: Plan, subject: Subject) -> list[Subject]:
    """Return the subject, and its previous version if the plan runs that."""
    both = subject.previous and (plan.cluster.start_as == "previous" or nodes_under(Upgrade, plan.faults))
    return [subject, previous_of(subject)] if both else [subject]


def too_many_nodes(plan: Plan) -> list[str]:
    nodes = plan.cluster.nodes
    return [f"a backend with real nodes runs at most {NODES_MAX}, not {nodes}"] if nodes > NODES_MAX else []


def real_node_obstacles(plan: Plan, subject: Subject) -> list[str]:
    """Return what keeps the plan from running on real nodes of this subject."""
    cluster = plan.cluster
    missing = subject_obstacles(plan, subject)
    for version in subject_versions(plan, subject):
        if cluster.transport not in version.transports:
            missing.append(f"{version.name} has no {cluster.transport} links")
        if link_limit(fault for fault in plan.faults if fault.required) and not version.kind.hosted:
            missing.append(f"small frames need a class: the relay cannot tell the frames of {version.name} apart")
        needed = {*OFFERS_OF_ALL_VERSIONS, *(["discovery"] if cluster.seeds else [])}.intersection(subject.offers)
        missing += [f"the previous version does not offer {offer}" for offer in needed.difference(version.offers)]
    if subject.kind.hosted and frame_limit(cluster) > FRAME_BYTES_MAX:
        missing.append(f"as a process, a class has a frame_bytes_max of at most {FRAME_BYTES_MAX}")
    missing += too_many_nodes(plan)
    possible = LINK_CAPABILITIES[cluster.transport]
    pairs = [(a, b) for a in range(cluster.nodes) for b in range(cluster.nodes) if a != b]
    shaped = [ordinary_link(cluster, a, b) for a, b in pairs if is_shaped(cluster, a, b)]
    if any(link.loss for link in shaped) and "loss" not in possible:
        missing.append(f"a backend with real nodes has no lossy network over {cluster.transport}")
    return sorted(set(missing))
