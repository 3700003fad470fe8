"""Checks that a run can confirm what a plan claims.

The cluster's options must fit together, the checks must exist, and the checks must be able to find what is expected.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from math import inf
from typing import NoReturn

import msgspec

from checkers.checker import Checker
from checkers.compose import CHECKERS, read_options
from checkers.effects import effects_of
from checkers.history import CheckEntry
from checkers.values.decisions import FORK
from faults.kinds import acts_like
from faults.kinds.disconnect import Disconnect
from faults.kinds.failover import Failover
from faults.kinds.join import Join
from faults.kinds.kill import DAMAGES, Kill
from faults.kinds.kind import LinksFault, NodesFault
from faults.kinds.leave import Leave
from faults.kinds.member import Member
from faults.kinds.restore import Restore
from faults.kinds.stranger import Stranger
from faults.kinds.twins import Twins
from faults.kinds.upgrade import Upgrade
from faults.planned import At, PlannedFault, all_capabilities
from harness.plan.plan import Plan, fault_nodes, nodes_under, seats_of, strategy_seats
from harness.plan.reading import decode
from harness.support.errors import BadInput, require
from harness.support.named import is_reference


def check_claim(plan: Plan, source: str) -> None:
    """Raise BadInput with `source` and the place if no run could confirm what `plan` claims."""
    check_faults_fit(plan, source)
    _try_checks(plan, source)
    _check_expected(plan, source)
    _check_quorums(plan, source)


def check_faults_fit(plan: Plan, source: str) -> None:
    """Raise BadInput if the faults do not fit the cluster, or each other."""
    _check_cluster(plan, source)
    _check_kills(plan, source)
    _check_damage(plan, source)
    _check_twins(plan, source)
    _check_aimed(plan, source)
    _check_failover(plan, source)


def may_kill(planned: PlannedFault) -> bool:
    """Whether the fault may end the processes of its nodes."""
    return effects_of(acts_like(planned.fault)).may_kill


def wiped_by(faults: Collection[PlannedFault], *, restores: bool = True) -> set[int]:
    """Return the nodes whose disks these faults wipe.  A restored voter has forgotten votes, too."""
    kills = [one for one in faults if isinstance(one.fault, Kill) and one.fault.disk == "wipe"]
    return {node for one in kills for node in fault_nodes(one)}.union(nodes_under(Restore, faults) if restores else ())


def check_required(names: Iterable[str], source: str, place: str) -> None:
    """Raise BadInput for a capability in `names` that no backend can have.  Such a campaign would always be skipped."""
    known = all_capabilities()
    for index, name in enumerate(names):
        said = f'unknown capability "{name}"; one of {", ".join(known)}'
        require(name in known, source, f"{place}[{index}]", said)


def _check_cluster(plan: Plan, source: str) -> None:
    """Refuse a cluster whose options do not fit together, or whose wiring does not fit its faults.

    A relay only affects links that go through it.  A packet filter only sees who sends, so it needs direct links.
    """
    cluster = plan.cluster
    require(cluster.roster or not cluster.gate_local_writes, source, "cluster.gate_local_writes", "needs a roster")
    near = cluster.strategy != "region" or any(cluster.regions)
    require(near, source, "cluster.strategy", '"region" needs regions')
    apart = cluster.strategy != "random" and cluster.fanout < 2 < cluster.nodes
    said = f'under "{cluster.strategy}" is at least 2: with 1, a node may always choose the same near peer'
    require(not apart, source, "cluster.fanout", said)
    for one in plan.faults:
        wanted = one.fault.wiring() or cluster.wiring
        require(wanted == cluster.wiring, source, "cluster.wiring", f'{one.id} ({one.what}) needs wiring = "{wanted}"')
        votes = not isinstance(one.fault, Member | Failover) or plan.electable > max(2, *one.fault.nodes)
        require(votes, source, "faults", f"{one.id} needs a node of the first role, and three or more of these")
        alone = isinstance(one.fault, Disconnect) and cluster.nodes == 1
        require(not alone, source, "faults", f"{one.id} disconnects the only node: this would show nothing")


def _check_kills(plan: Plan, source: str) -> None:
    """Refuse to kill a Byzantine node, because its own count of its lies would be lost."""
    liars = strategy_seats(plan)
    for one in plan.faults:
        hurt = set(fault_nodes(one)).intersection(liars) if may_kill(one) else set()
        said = f"{one.id} kills the Byzantine node {min(hurt, default=0)}: its count of actions would be lost"
        require(not hurt, source, "faults", said)


def _check_damage(plan: Plan, source: str) -> None:
    """Refuse damage beyond a minority.  Each fault at the leader may hit other nodes."""
    kills = [planned for planned in plan.faults if isinstance(planned.fault, Kill) and planned.fault.disk in DAMAGES]
    count = len(nodes_under(Kill, (kill for kill in kills if not kill.leader)))
    count += sum(len(fault_nodes(kill)) for kill in kills if kill.leader)
    said = f"may damage files of {count} of {plan.cluster.nodes} nodes; only damage to a minority can be judged"
    require(2 * count < plan.cluster.nodes, source, "faults", said)


def _check_twins(plan: Plan, source: str) -> None:
    """Refuse two faults `twins` at a time, and faults that end a node's process while it has a twin."""
    for planned in plan.faults:
        if not isinstance(twins := planned.fault, Twins):
            continue
        whole = len(twins.touches()) == plan.cluster.nodes
        require(whole, source, "faults", f"{planned.id} must put each node on a side")
        said = f"{planned.id} names a node that has a Byzantine strategy: a twin runs the unmodified subject"
        require(set(twins.nodes).isdisjoint(strategy_seats(plan)), source, "faults", said)
        begin, end = _span(planned)
        for other in plan.faults:
            if other is not planned and (may_kill(other) or isinstance(other.fault, Twins)):
                since, until = _span(other)
                apart = until < begin or end < since or set(twins.nodes).isdisjoint(fault_nodes(other))
                require(apart, source, "faults", f"{other.id} may overlap {planned.id}: leave time between them")


def _check_aimed(plan: Plan, source: str) -> None:
    """Refuse to aim at the leader if the plan depends on the fault's nodes."""
    for planned in (planned for planned in plan.faults if planned.leader):
        fault = planned.fault
        fixed = isinstance(fault, Join | Leave | Stranger | Upgrade) or seats_of([planned])
        message = f"{planned.id} cannot aim at the leader: its nodes must be known before the run"
        require(isinstance(fault, NodesFault | LinksFault) and not fixed, source, "faults", message)
        message = f"{planned.id} cannot aim at the leader: it might stop a Byzantine node"
        require(not (may_kill(planned) and seats_of(plan.faults)), source, "faults", message)


def _check_failover(plan: Plan, source: str) -> None:
    failovers = [planned for planned in plan.faults if isinstance(planned.fault, Failover)]
    require(len(failovers) <= 1, source, "faults", "has several failovers; only one node may stay away")
    for planned in failovers:
        problem = f"{planned.id} has a duration, but its node stays away until the others serve"
        require(planned.duration_ns is None, source, "faults", problem)


def _span(planned: PlannedFault) -> tuple[float, float]:
    """The time in which a fault may be in force."""
    if not isinstance(planned.start, At):
        return 0, inf
    return planned.start.at_ns, planned.start.at_ns + (planned.duration_ns or inf)


def _try_checks(plan: Plan, source: str) -> None:
    """Refuse unknown checkers and options before the run instead of after it."""
    named = [check.name for check in plan.checks]
    for index, check in enumerate(plan.checks):
        said = f'unknown checker "{check.name}"; one of {", ".join(sorted(CHECKERS))}, or "module:name"'
        require(check.name in CHECKERS or is_reference(check.name), source, f"checks[{index}].name", said)
        try:
            read_options(check.name, check.options, plan.objects)
        except ValueError as error:
            refuse_options(check, CHECKERS[check.name], error, source, f"checks[{index}].options")
        require(
            check.name not in named[:index],
            source,
            f"checks[{index}].name",
            "stands twice; a checker has one set of options",
        )


def refuse_options(check: CheckEntry, checker: Checker, error: ValueError, source: str, place: str) -> NoReturn:
    """Raise BadInput for options that `read_options` has refused with `error`.  A wrong key or value gets its place."""
    decode(check.options, checker.options, msgspec.convert, source=source, kind="options", under=place)
    raise BadInput(source, place, str(error)) from None


def _check_expected(plan: Plan, source: str) -> None:
    """Refuse expected anomalies that no check of this campaign can find.

    Only a campaign that expects "invalid" names anomalies, and it must name one.
    """
    expect = plan.expect
    bundled = [CHECKERS[check.name] for check in plan.checks if check.name in CHECKERS]
    possible = [name for checker in bundled for name in checker.anomalies]
    for field in ("anomalies", "possible"):
        for index, name in enumerate(getattr(expect, field)):
            said = f'no check of this campaign finds "{name}"; they find {", ".join(possible)}'
            is_findable = name in possible or name == FORK  # the subject's offer adds the checker of forks later
            require(is_findable or len(bundled) < len(plan.checks), source, f"expect.{field}[{index}]", said)
    named = bool(expect.anomalies)
    require(named or expect.validity == "valid", source, "expect.anomalies", "is empty: name those that must be found")
    require(named or not expect.possible, source, "expect.possible", 'needs validity = "invalid"')
    require(not named or expect.validity == "invalid", source, "expect.anomalies", 'needs validity = "invalid"')


def _check_quorums(plan: Plan, source: str) -> None:
    """Refuse to expect "valid" from the checker quorum if more than f nodes are Byzantine or wiped.

    Quorums promise nothing beyond f faulty nodes, so the checker does not judge them.  It does judge twins.
    """
    hurt = len(wiped_by(plan.faults).union(strategy_seats(plan)))
    judged = any(check.name == "quorum" for check in plan.checks)
    said = f'cannot be "valid" with the checker quorum: {hurt} nodes are Byzantine or wiped, more than f = '
    fine = plan.expect.validity != "valid" or not judged or hurt <= plan.cluster.faulty
    require(fine, source, "expect.validity", f"{said}{plan.cluster.faulty}, and beyond f it promises nothing")
