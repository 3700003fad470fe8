"""Makes the header of a run's history, and checks that a stored header agrees with the plan in it.

The header contains the whole plan and what checkers need of it.  If these disagree, one of them was changed later.
This is no protection against forgery: a person can change both.  A person can also turn a simulated run into a run on
real machines, which has longer time limits.
"""

from __future__ import annotations

from typing import Any

import msgspec

from checkers.compose import CHECKERS
from checkers.history import BLOCKS_FORMAT, HISTORY_FORMAT, Header, NetworkEntry, NodeEntry, SubjectEntry
from faults.blocks import LinkBlocks
from faults.kinds.kind import LinksFault
from faults.roles import names_of
from harness.backends.backend import Backend
from harness.backends.registry import has_virtual_time
from harness.plan.bounds import Allowance, deadline_on
from harness.plan.observation import OBSERVATIONS, observation_named
from harness.plan.plan import Plan, byzantine_seats
from harness.project import in_project
from harness.run.programs.record import programs_on
from harness.run.records.recorder import fault_entry
from harness.run.records.versions import versions
from harness.subjects.compose.used_keys import ignored_keys
from harness.subjects.exit_advice import missing_policies
from harness.subjects.subject import REFERENCE, Subject

OFFERS = {
    "decisions": "what each node has decided at each height",
    "members": "a list of the live members",
    "telemetry": "metrics and spans",
    "ticks": "the times of the phases of its work",
    "visibility": "reads that name the writes they include",
    "work": "its own counts, such as bytes sent",
}
"""What a subject must report for each offer that a checker needs."""


def header_for(
    plan: Plan, backend: Backend, capabilities: tuple[str, ...], raw: dict[str, Any], subject: Subject = REFERENCE
) -> Header:
    """Return the history's header, with everything that a checker needs and the whole plan (`raw`).

    A check is left out if the backend or the subject lacks what it needs.  `left_out` in the header gives the reason.
    """
    simulated = has_virtual_time(backend.name)
    left_out = {}
    for checker in (CHECKERS[check.name] for check in plan.checks if check.name in CHECKERS):
        if reason := checker.why_not(simulated=simulated):
            left_out[checker.name] = reason
        elif checker.offers and not subject.reports(checker.offers):
            left_out[checker.name] = f"{subject.name} does not offer {checker.offers} ({OFFERS[checker.offers]})"
    liars = byzantine_seats(plan)
    names = dict(enumerate(names_of(plan.roles)))
    ignored = ignored_keys(subject.compose_project, simulated=simulated) if subject.compose_project else []
    return Header(
        format=_format_for(plan),
        campaign=plan.campaign,
        seed=plan.seed,
        backend=backend.name,
        subject=subject_entry(subject),
        programs=programs_on(backend.name, plan, subject),
        nodes=[
            NodeEntry(number, agent, plan.cluster.regions[number], number in liars, names.get(number, msgspec.UNSET))
            for number, agent in enumerate(backend.agents())
        ],
        faulty=plan.cluster.faulty,
        objects=list(plan.objects),
        core=list(plan.core),
        deadline=deadline_on(plan, backend.allowance),
        checks=[check for check in plan.checks if check.name not in left_out],
        left_out=left_out,
        ignored_keys=ignored or msgspec.UNSET,
        missing_policies=missing_policies(subject, plan.cluster.nodes) or msgspec.UNSET,
        network=network_entry(plan),
        faults=[fault_entry(one) for one in plan.faults],
        capabilities=list(capabilities),
        versions=versions(),
        plan=raw,
        **observation_named(plan.adapter).header(plan, network=backend.network_name, allowance=backend.allowance),
    )


def _format_for(plan: Plan) -> int:
    """The lowest format that holds the run, so that older readers can read as many histories as possible."""
    for planned in plan.faults:
        if isinstance(planned.fault, LinksFault) and isinstance(planned.fault.links, LinkBlocks):
            return BLOCKS_FORMAT
    return HISTORY_FORMAT


def subject_entry(subject: Subject) -> SubjectEntry:
    """Return how stored runs name a subject."""
    if subject.file is None:
        return SubjectEntry(subject.name)
    workload = subject.maelstrom_workload or msgspec.UNSET
    return SubjectEntry(subject.name, str(subject.file), in_project(subject.file), workload)


def network_entry(plan: Plan) -> NetworkEntry:
    """Return the largest latency (with jitter) and the largest loss of any link without faults.  Checkers use them."""
    network = plan.cluster.network
    slowest = max(
        network.latency_ms + network.jitter_ms, *(one.latency_ms + one.jitter_ms for one in network.between), 0
    )
    return NetworkEntry(latency_ms=slowest, loss=max(network.loss, *(one.loss for one in network.between), 0))


def contradiction(header: Header) -> str | None:
    """Return one line about the first field in which `header` and the plan in it disagree; None if they agree.

    A header without a plan passes.  Time limits are compared only for the simulator, because real backends add extra
    time that the plan does not know.
    """
    if not header.plan:
        return None
    try:
        plan = msgspec.convert(header.plan, Plan)
    except msgspec.ValidationError as error:
        return f"plan: {error}"
    if plan.adapter not in OBSERVATIONS:
        return f"plan: adapter: is one of {', '.join(OBSERVATIONS)}"
    for field, said, meant in _claims(header, plan):
        if said != meant:
            return f"{field}: is not what the plan in this header says"
    return None


def _claims(header: Header, plan: Plan) -> list[tuple[str, Any, Any]]:
    """Return (field, value in the header, value by the plan) for each field that the plan decides."""
    liars = byzantine_seats(plan)
    simulated = has_virtual_time(header.backend)
    foreign = not simulated or (header.subject is not None and header.subject.file != "")
    may_lack = {name for name, one in CHECKERS.items() if one.why_not(simulated=simulated) or (foreign and one.offers)}
    left_out = may_lack & header.left_out.keys()
    checks = [check for check in plan.checks if check.name not in left_out]
    claims: list[tuple[str, Any, Any]] = [
        ("campaign", header.campaign, plan.campaign),
        ("seed", header.seed, plan.seed),
        ("nodes", [(one.index, one.region) for one in header.nodes], list(enumerate(plan.cluster.regions))),
        ("nodes", [one.index for one in header.nodes if one.byzantine], list(liars)),
        ("nodes", [node.name for node in header.nodes if node.name], names_of(plan.roles)),
        ("faulty", header.faulty, plan.cluster.faulty),
        ("objects", header.objects, list(plan.objects)),
        ("core", header.core, list(plan.core)),
        ("checks", header.checks, checks),
        ("network", header.network, network_entry(plan)),
        ("faults", header.faults, [fault_entry(one) for one in plan.faults]),
    ]
    network = header.quorum.network if header.quorum else ""
    meant = observation_named(plan.adapter).header(plan, network=network, allowance=Allowance()).get("quorum")
    if meant is not None and header.quorum is not None and not has_virtual_time(header.backend):
        times = {"detection_ns": header.quorum.detection_ns, "recovery_ns": header.quorum.recovery_ns}
        meant = msgspec.structs.replace(meant, **times)
    claims.append(("quorum", header.quorum, meant))
    if has_virtual_time(header.backend):
        claims.append(("deadline", header.deadline, deadline_on(plan, Allowance())))
    return claims
