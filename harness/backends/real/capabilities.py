"""Says which faults real nodes support, and why a plan cannot run on them.

The `kind.py` of each backend calls this before a run, so that a campaign can be adapted or skipped with a reason.

A *capability* is the name of something that a fault needs from the backend, such as "cut" or "kill-wipe".  An
*obstacle* is a sentence that says why a whole plan cannot run, such as too many nodes.  A subject (the system under
test) *offers* optional features of the node contract, such as "clock", and some capabilities depend on them.
"""

from __future__ import annotations

from collections.abc import Iterable

from faults.kinds.kind import BaseFault
from faults.kinds.upgrade import Upgrade
from harness.backends.real.handlers import HANDLERS
from harness.backends.real.relay_toxics import CAPABILITIES as LINK_CAPABILITIES
from harness.backends.real.relay_toxics import is_shaped
from harness.backends.support import DAMAGE, Support, support_of
from harness.node import FRAME_BYTES_MAX
from harness.plan.network import ordinary_link
from harness.plan.plan import Plan, link_limit, nodes_under
from harness.subjects.subject import Subject, frame_limit, previous_of, subject_obstacles

NODES_MAX = 16
"""The maximum number of real nodes.  It is small, because they share the CPUs of one machine."""
OFFERS_OF_ALL_VERSIONS = ("events", "visibility", "stable")
"""If the subject has one of these offers, its previous version needs it too.  Checkers expect it of every node."""
OPTIONAL_CAPABILITIES = (
    "filter", "disconnect", "late", "kill-lose-unsynced", "kill-torn", "disk-sync", "slow-disk", *DAMAGE,
    "pause-thread",
)  # fmt: skip
"""The capabilities that need more than a handler.  A backend that has one must add it explicitly."""


def handled_capabilities(fault_kinds: Iterable[type[BaseFault]]) -> set[str]:
    """Return the capabilities that a backend has if it has handlers for these kinds of fault."""
    return {name for kind in fault_kinds for name in kind.capabilities()}.difference(OPTIONAL_CAPABILITIES)


def real_support(backend: str, plan: Plan, subject: Subject, more: Iterable[str], against: Support) -> Support:
    """Return a table of each capability and the reason why it is not available, or None if it is.

    This is for backends whose links go through a relay (a proxy that injects link faults).  `more` names the
    OPTIONAL_CAPABILITIES that the backend has, and any others that it adds.  `against` has the backend's own reasons
    why capabilities are not available.  In a reason, {faults} is a placeholder for words such as "skew faults".
    """

    def lacks_offer(offer: str) -> str | None:
        return None if offer in subject.offers else f"{subject.name} does not offer {offer}, which {{faults}} need"

    transport = plan.cluster.transport
    available = handled_capabilities(HANDLERS).union(more)
    reasons = {"skew": lacks_offer("clock"), "byzantine": lacks_offer("byzantine")}
    if "trigger" in available:
        reasons["trigger"] = lacks_offer("failpoints")
    if plan.cluster.wiring != "relayed":
        reasons |= dict.fromkeys(("stranger", "twins", "wrong-key"), wrong_wiring_reason(backend, "relayed"))
    if transport == "tcp":
        only_udp = set(LINK_CAPABILITIES["quic"]).difference(LINK_CAPABILITIES["tcp"])
        reasons |= dict.fromkeys(only_udp, f"the {backend} backend has no {{faults}} over tcp")
    return support_of(backend, subject, available, {**reasons, **against})


def wrong_wiring_reason(backend: str, wiring: str) -> str:
    """Return the reason against a capability that needs another value of the cluster's `wiring`."""
    return f'the {backend} backend has {{faults}} only with wiring = "{wiring}"'


def subject_versions(plan: Plan, subject: Subject) -> list[Subject]:
    """Return the subject, and its previous version if the plan runs that."""
    runs_previous = subject.previous and (plan.cluster.start_as == "previous" or nodes_under(Upgrade, plan.faults))
    return [subject, previous_of(subject)] if runs_previous else [subject]


def too_many_nodes(plan: Plan) -> list[str]:
    """Return one obstacle if the plan has more than NODES_MAX nodes, and otherwise none."""
    nodes = plan.cluster.nodes
    return [f"a backend with real nodes runs at most {NODES_MAX}, not {nodes}"] if nodes > NODES_MAX else []


def real_node_obstacles(plan: Plan, subject: Subject) -> list[str]:
    """Return the reasons why the plan cannot run on real nodes of this subject, sorted."""
    cluster = plan.cluster
    obstacles = subject_obstacles(plan, subject)
    for version in subject_versions(plan, subject):
        if cluster.transport not in version.transports:
            obstacles.append(f"{version.name} has no {cluster.transport} links")
        if link_limit(fault for fault in plan.faults if fault.required) and not version.kind.hosted:
            obstacles.append(f"small frames need a class: the relay cannot tell the frames of {version.name} apart")
        needed = {*OFFERS_OF_ALL_VERSIONS, *(["discovery"] if cluster.seeds else [])}.intersection(subject.offers)
        obstacles += [f"the previous version does not offer {offer}" for offer in needed.difference(version.offers)]
    if subject.kind.hosted and frame_limit(cluster) > FRAME_BYTES_MAX:
        obstacles.append(f"as a process, a class has a frame_bytes_max of at most {FRAME_BYTES_MAX}")
    obstacles += too_many_nodes(plan)
    link_capabilities = LINK_CAPABILITIES[cluster.transport]
    pairs = [(a, b) for a in range(cluster.nodes) for b in range(cluster.nodes) if a != b]
    shaped = [ordinary_link(cluster, a, b) for a, b in pairs if is_shaped(cluster, a, b)]
    if any(link.loss for link in shaped) and "loss" not in link_capabilities:
        obstacles.append(f"a backend with real nodes has no lossy network over {cluster.transport}")
    return sorted(set(obstacles))
