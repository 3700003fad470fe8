"""Builds the header of a run's history, and checks a stored header against the plan in it.

The header is the first line of history.jsonl.  It has what the checkers need to know about the run, such as its nodes,
objects, faults and deadline.  It also has the whole plan, from which most of that follows.  `execute` calls
`header_for` before a run starts.

Before a stored history is checked again, `contradiction` compares the two parts.  If they disagree, one was edited
after the run.  This is no protection against forgery: a person can edit both, or relabel a simulated run as a run on
real nodes, which has longer time limits.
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
from harness.plan.stored_plan import plan_in_header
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
"""Some checkers need data that only some subjects *offer*. This describes each offer, for the message about a skipped
check.
"""


def header_for(
    plan: Plan, backend: Backend, capabilities: tuple[str, ...], raw: dict[str, Any], subject: Subject = REFERENCE
) -> Header:
    """Return the header for a run of `plan`.  `raw` is the plan as plain data, and `capabilities` are the backend's.

    A check is left out if the backend or the subject lacks what it needs.  The header's `left_out` gives the reason.
    """
    simulated = has_virtual_time(backend.name)
    left_out = {}
    for checker in (CHECKERS[check.name] for check in plan.checks if check.name in CHECKERS):
        if reason := checker.why_not(simulated=simulated):
            left_out[checker.name] = reason
        elif checker.offers and not subject.reports(checker.offers):
            left_out[checker.name] = f"{subject.name} does not offer {checker.offers} ({OFFERS[checker.offers]})"
    byzantine = byzantine_seats(plan)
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
            NodeEntry(
                number, agent, plan.cluster.regions[number], number in byzantine, names.get(number, msgspec.UNSET)
            )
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
        faults=[fault_entry(planned) for planned in plan.faults],
        capabilities=list(capabilities),
        versions=versions(),
        plan=raw,
        **observation_named(plan.adapter).header(plan, network=backend.network_name, allowance=backend.allowance),
    )


def _format_for(plan: Plan) -> int:
    """Return the history's format, which says whether it has links as blocks."""
    for planned in plan.faults:
        if isinstance(planned.fault, LinksFault) and isinstance(planned.fault.links, LinkBlocks):
            return BLOCKS_FORMAT
    return HISTORY_FORMAT


def subject_entry(subject: Subject) -> SubjectEntry:
    """Return the entry by which stored runs identify a subject: its name, and where its subject file is."""
    if subject.file is None:
        return SubjectEntry(subject.name)
    workload = subject.maelstrom_workload or msgspec.UNSET
    return SubjectEntry(subject.name, str(subject.file), in_project(subject.file), workload)


def network_entry(plan: Plan) -> NetworkEntry:
    """Return the largest latency (with jitter) and the largest loss of any link without faults.  Checkers use them."""
    network = plan.cluster.network
    slowest = max(
        network.latency_ms + network.jitter_ms, *(link.latency_ms + link.jitter_ms for link in network.between), 0
    )
    return NetworkEntry(latency_ms=slowest, loss=max(network.loss, *(link.loss for link in network.between), 0))


def contradiction(header: Header) -> str | None:
    """Return one line about the first field in which `header` and the plan in it disagree; None if they agree.

    A header without a plan passes.  Time limits are compared only for the simulator, because real backends add extra
    time that the plan does not know.
    """
    if not header.plan:
        return None
    try:
        plan = plan_in_header(header.plan)
    except msgspec.ValidationError as error:
        return f"plan: {error}"
    if plan.adapter not in OBSERVATIONS:
        return f"plan: adapter: is one of {', '.join(OBSERVATIONS)}"
    for field, actual, expected in _compared_fields(header, plan):
        if actual != expected:
            return f"{field}: is not what the plan in this header says"
    return None


def _compared_fields(header: Header, plan: Plan) -> list[tuple[str, Any, Any]]:
    """Return (field, value in the header, value by the plan) for each field that the plan decides."""
    byzantine = byzantine_seats(plan)
    simulated = has_virtual_time(header.backend)
    # Only the simulated reference mesh, which has no subject file, is sure to offer the data for every checker.
    may_lack_offers = not simulated or (header.subject is not None and header.subject.file != "")
    # Accept a check as left out only if `header_for` could have had a reason for that.
    may_be_left_out = {
        name
        for name, checker in CHECKERS.items()
        if checker.why_not(simulated=simulated) or (may_lack_offers and checker.offers)
    }
    left_out = may_be_left_out & header.left_out.keys()
    checks = [check for check in plan.checks if check.name not in left_out]
    fields: list[tuple[str, Any, Any]] = [
        ("campaign", header.campaign, plan.campaign),
        ("seed", header.seed, plan.seed),
        ("nodes", [(node.index, node.region) for node in header.nodes], list(enumerate(plan.cluster.regions))),
        ("nodes", [node.index for node in header.nodes if node.byzantine], list(byzantine)),
        ("nodes", [node.name for node in header.nodes if node.name], names_of(plan.roles)),
        ("faulty", header.faulty, plan.cluster.faulty),
        ("objects", header.objects, list(plan.objects)),
        ("core", header.core, list(plan.core)),
        ("checks", header.checks, checks),
        ("network", header.network, network_entry(plan)),
        ("faults", header.faults, [fault_entry(planned) for planned in plan.faults]),
    ]
    network = header.quorum.network if header.quorum else ""
    expected_quorum = observation_named(plan.adapter).header(plan, network=network, allowance=Allowance()).get("quorum")
    if expected_quorum is not None and header.quorum is not None and not has_virtual_time(header.backend):
        # Real backends add time that the plan does not know, so take these two limits from the header.
        times = {"detection_ns": header.quorum.detection_ns, "recovery_ns": header.quorum.recovery_ns}
        expected_quorum = msgspec.structs.replace(expected_quorum, **times)
    fields.append(("quorum", header.quorum, expected_quorum))
    if has_virtual_time(header.backend):
        fields.append(("deadline", header.deadline, deadline_on(plan, Allowance())))
    return fields
