"""Changes the parts of a campaign that are not its point, so that another subject can run it.

Each step changes one part and notes the change in words.  A part that the campaign's point needs stays as it is, and
`fit.lacking` then gives the reason for the skip.
"""

from __future__ import annotations

from collections.abc import Collection
from itertools import filterfalse

from msgspec.structs import replace

from faults.kinds import FaultSpec, kind_of
from faults.kinds.byzantine import ByzantineSpec
from faults.kinds.kill import POWER_LOSSES, KillSpec
from faults.kinds.link import LinkSpec
from faults.kinds.twins import TwinsSpec
from faults.streams import stream
from faults.swarm import NEEDS
from harness.fit.pace import factor_for, stretched
from harness.plan.campaign import Campaign, CheckSpec, NodeLimits
from harness.plan.custom import workload_named
from harness.plan.members import CHECK
from harness.plan.workloads import WORKLOADS
from harness.subjects.subject import Subject, not_tolerated, previous_of, why_no_roster
from harness.support.named import is_reference

REMOVES = 0.3
"""The share of removes if a type with removes stands in for a type without."""
LATENCY_MS = 100.0
"""The latency that stands in for a link fault which the transport hides."""
LARGE_REGISTERS, LARGE_REGISTER_BYTES = 24, 8000
"""These stand in for a set of large values.  They are few, because each is read within the deadline."""
KEYS_PER_NODE = 12
"""If owned keys stand in for a type.  Some of so many are not written again after a fault, which would hide a loss."""
TURNS_RATE = 60.0
"""If a lock stands in for a type, each node has one client.  Many slow ones would each hold it for most of the run."""
RESTART_S = 2.0
"""The time for a real node to start and to take writes again, before its next power loss."""
OTHER_TYPES = 0.3
"""The share of the seeds in which a campaign for majorities loads one of the subject's other types."""
ROUNDS_TO_RECOVER = 10
STOPS = ("kill", "pause", "join", "restore", "upgrade", "disk", "stranger")
COST_CHECKS = ("work", "footprint", "ticks")
ROSTER_CHECKS = ("quorum", "partition", "accountability")
ROSTER_BUDGETS = ("stable_ok_min", "quorum_ok_min")


class Fitting:
    """One drawn campaign, fitted to a subject and the capabilities of its backend.  `notes` lists the changes."""

    def __init__(self, campaign: Campaign, seed: int, subject: Subject, capabilities: Collection[str]) -> None:
        self.campaign = campaign
        self.notes: list[str] = []
        self._subject = subject
        self._capabilities = capabilities
        if subject.types:
            self._fit_types(seed)
            self._fit_keys()
            self._fit_route()
        else:
            self._fit_no_data()
        self._fit_swarm()
        self._fit_pace()
        self._fit_wipes()
        self._fit_roster()
        self._fit_byzantine()
        self._fit_tolerance()
        self._fit_reports()
        self._fit_loss()
        self._fit_deadline()
        self._fit_restarts()
        self._fit_timeout()
        if not subject.kind.contract:
            self._fit_server()
        if not subject.kind.budgets:
            self.campaign = replace(self.campaign, faults=tuple(map(self._nearest, self.campaign.faults)))
            self._fit_costs()
            self._fit_availability()

    def _change(self, note: str, **fields: object) -> None:
        self.campaign = replace(self.campaign, **fields)
        self.notes.append(note)

    def _leave_out(self, note: str, **fields: object) -> None:
        """Make a change after which the campaign claims less."""
        self._change(note, shows=self.campaign.fit.shows or self.campaign.shows, **fields)

    def _fit_types(self, seed: int) -> None:
        """Replace each type that the subject lacks.  The seed draws among its types that have the fewest workloads."""
        workloads = list(self.campaign.workloads)
        has = self._subject.workloads
        for_majority = self.campaign.fit.only == "majority"
        types = sorted([name for name in has if has[name].linearizable == for_majority] or has)
        if for_majority and stream(seed, "fit").random() < OTHER_TYPES:
            types = sorted(set(has).difference(spec.type for spec in workloads)) or types
        if self._subject.previous and "upgrade" in map(kind_of, self.campaign.faults):
            types = sorted(set(types).intersection(previous_of(self._subject).types)) or types
        changes: dict[str, dict[str, None]] = {}
        for index, spec in enumerate(workloads):
            if spec.type in types or spec.type in self.campaign.fit.keep_types:
                continue
            stream(seed, "fit", index).shuffle(types)
            fitting = [name for name in types if not spec.value_bytes or has[name].grows]
            if spec.reads == 1:  # a user's workload need not heed the share
                fitting = list(filterfalse(is_reference, fitting))
            if not fitting:
                continue
            chosen = min(fitting, key=[workload.type for workload in workloads].count)
            keys = KEYS_PER_NODE if has[chosen].owned else 2 if has[chosen].drains else 1
            if spec.value_bytes and has[chosen].linearizable:
                keys, spec = LARGE_REGISTERS, replace(spec, value_bytes=max(spec.value_bytes, LARGE_REGISTER_BYTES))
            if has[chosen].turn:
                spec = replace(spec, clients=None, rate=max(spec.rate, TURNS_RATE))
            removes = (spec.removes or min(REMOVES, (1 - spec.reads) / 2)) if has[chosen].removes else 0.0
            workloads[index] = replace(
                spec, type=chosen, removes=removes, objects=spec.objects if chosen in WORKLOADS else keys
            )
            changes.setdefault(chosen, {})[spec.type] = None
        for chosen, replaced in changes.items():
            note = f"{chosen} instead of {', '.join(replaced)}"
            note += "" if has.keys() >= {*replaced} and for_majority else f", which {self._subject.name} does not have"
            self._change(note, workloads=tuple(workloads))

    def _fit_keys(self) -> None:
        name, keys, workloads = self._subject.name, self._subject.owned_keys, list(self.campaign.workloads)
        for index, spec in enumerate(workloads):
            if spec.removes and (offer := workload_named(spec.type).removes_offer) not in ("", *self._subject.offers):
                workloads[index] = replace(spec, removes=0.0)
                self._leave_out(f"no removes: {name} does not offer {offer}", workloads=tuple(workloads))
            if workload_named(spec.type).owned and spec.removes and not keys.deletes:
                workloads[index] = replace(spec, removes=0.0)
                self._leave_out(f"no deletes: {name} has none", workloads=tuple(workloads))
            if workload_named(spec.type).owned and 0 < (keys.value_bytes_max or 0) < (spec.value_bytes or 0):
                workloads[index] = replace(workloads[index], value_bytes=keys.value_bytes_max)
                note = f"values of {keys.value_bytes_max:,} bytes: {name} takes no larger ones"
                self._leave_out(note, workloads=tuple(workloads))

    def _fit_route(self) -> None:
        route, written = self._subject.route, self.campaign.workloads
        workloads = tuple(replace(spec, route=spec.route or route) for spec in written)
        if workloads != written:
            self._change(f'clients take route = "{route}", as {self._subject.name} asks', workloads=workloads)

    def _fit_no_data(self) -> None:
        campaign = self.campaign
        if not any(spec.type in campaign.fit.keep_types or spec.value_bytes for spec in campaign.workloads):
            named = any(check.name == CHECK for check in campaign.checks)
            checks = campaign.checks if named else (*campaign.checks, CheckSpec(name=CHECK))
            self._change(f"only members are judged: {self._subject.name} has no data", workloads=(), checks=checks)

    def _fit_swarm(self) -> None:
        """Draw only among the possible kinds, so that a run keeps its number of faults."""
        if swarm := self.campaign.swarm:
            kinds = tuple(kind for kind in swarm.kinds if NEEDS[kind] in self._capabilities)
            aimed = swarm.aimed and "leader" in self._subject.offers
            self.campaign = replace(self.campaign, swarm=replace(swarm, kinds=kinds, aimed=aimed) if kinds else None)

    def _fit_pace(self) -> None:
        subject = self._subject
        round_s = subject.round_s or subject.kind.round_s
        if (factor := factor_for(self.campaign, round_s)) != 1:
            self.campaign = stretched(self.campaign, factor)
            self.notes.append(f"{factor:.2g} times the times, for rounds of {round_s:g} s (round_s)")

    def _fit_wipes(self) -> None:
        campaign, subject = self.campaign, self._subject
        faults = tuple(
            replace(spec, disk="keep") if isinstance(spec, KillSpec) and spec.disk == "wipe" else spec
            for spec in campaign.faults
        )
        types = [spec.type for spec in campaign.workloads]
        if faults != campaign.faults and subject.types and not subject.survives_wipes(types):
            self._leave_out(f"a kill instead of a wipe: {not_tolerated(subject, 'lost-disks')}", faults=faults)

    def _fit_server(self) -> None:
        """Leave out the promises of the reference mesh.  A server claims only what its types and its file say."""
        campaign, subject = self.campaign, self._subject
        checks = tuple(check for check in campaign.checks if check.name != "availability")
        if checks != campaign.checks:
            self._change(
                f"no budget for availability: {subject.name} may refuse during and after faults", checks=checks
            )
        if self.notes and campaign.expect.validity == "valid":
            claims = " and ".join(dict.fromkeys(_claim(spec.type) for spec in campaign.workloads))
            claims = claims or "the nodes agree on their members"
            shows = f"In {subject.name}, {claims}, under the load and faults of {campaign.name}."
            self.campaign = replace(self.campaign, shows=shows, fit=replace(campaign.fit, shows=shows))

    def _fit_timeout(self) -> None:
        load, timeout_s = self.campaign.load, self._subject.timeout_s
        if timeout_s * 1000 > load.operation_timeout_ms:
            note = f"clients wait {timeout_s:g} s for an answer, as {self._subject.name} asks"
            self._change(note, load=replace(load, operation_timeout_ms=timeout_s * 1000))

    def _fit_roster(self) -> None:
        campaign, reason = self.campaign, why_no_roster(self._subject)
        if not (reason and campaign.cluster.roster and "roster" in campaign.fit.optional):
            return
        findable = {name for spec in campaign.workloads for name in workload_named(spec.type).anomalies}
        if not findable.issuperset(campaign.fit.expect.anomalies):
            return
        self._leave_out(
            f"no roster, stable writes or quorum reads: {reason}",
            expect=campaign.fit.expect if campaign.fit.expect.anomalies else campaign.expect,
            cluster=replace(campaign.cluster, roster=False, gate_local_writes=False, limits=NodeLimits()),
            workloads=tuple(replace(spec, stable=0.0, quorum=0.0) for spec in campaign.workloads),
            checks=tuple(
                _without(check, ROSTER_BUDGETS) for check in campaign.checks if check.name not in ROSTER_CHECKS
            ),
        )

    def _fit_byzantine(self) -> None:
        campaign = self.campaign
        others = tuple(spec for spec in campaign.faults if not isinstance(spec, ByzantineSpec))
        possible = any(name.startswith("byzantine") for name in self._capabilities) and not why_no_roster(self._subject)
        if not possible and others != campaign.faults and "byzantine" in campaign.fit.optional:
            note = f"no Byzantine nodes: {self._subject.name} does not speak the protocol of the reference mesh"
            self._leave_out(note, faults=others, load=replace(campaign.load, duration_s=campaign.load_s))

    def _fit_tolerance(self) -> None:
        """Leave out optional Byzantine faults before the plan is made, so that their nodes are used and judged."""
        campaign = self.campaign
        for spec in campaign.faults:
            twins, frames = isinstance(spec, TwinsSpec), isinstance(spec, LinkSpec) and spec.byzantine
            if spec.required or not (twins or frames) or "byzantine" in self._subject.tolerates:
                continue
            others = tuple(other for other in self.campaign.faults if other is not spec)
            what = "twins" if twins else "replayed or altered frames"
            note = f"no {what}: {not_tolerated(self._subject, 'byzantine')}"
            self._change(note, faults=others, load=replace(campaign.load, duration_s=campaign.load_s))

    def _fit_reports(self) -> None:
        cluster = self.campaign.cluster
        if "resources" in cluster.observe and "events" not in self._subject.offers:
            observe = tuple(name for name in cluster.observe if name != "resources")
            note = f"no check of resources: {self._subject.name} does not offer events"
            self._change(note, cluster=replace(cluster, observe=observe))

    def _fit_loss(self) -> None:
        campaign = self.campaign
        if campaign.network.loss and "loss" not in self._capabilities and "loss" in campaign.fit.optional:
            self._leave_out("no loss on the network: tcp hides it", network=replace(campaign.network, loss=0.0))

    def _fit_deadline(self) -> None:
        cluster, deadline_s = self.campaign.cluster, self._subject.deadline_s
        if (self._subject.round_s or 0) > 1:
            deadline_s = max(deadline_s, ROUNDS_TO_RECOVER * (self._subject.round_s or 0))
        if deadline_s > cluster.deadline_s:
            note = f"at least {deadline_s:g} s to converge, as {self._subject.name} asks"
            self._change(note, cluster=replace(cluster, deadline_s=deadline_s))

    def _fit_restarts(self) -> None:
        """Space out repeated power losses on real disks.  A node that is still starting has nothing to lose."""
        faults, load = list(self.campaign.faults), self.campaign.load
        kills = {
            i: spec for i, spec in enumerate(faults) if isinstance(spec, KillSpec) and spec.required and spec.every_s
        }
        real_disks = "kill-lose-unsynced" in self._capabilities and "kill-torn" not in self._capabilities
        loses_power = self._subject.claims_durability and any(spec.disk == "lose-unsynced" for spec in kills.values())
        if not (real_disks and loses_power):
            return
        for index, spec in kills.items():
            faults[index] = replace(spec, every_s=(spec.every_s or 0.0) + RESTART_S)
        if load.duration_s is not None:
            load = replace(load, duration_s=load.duration_s + RESTART_S * max(spec.times for spec in kills.values()))
        self._change(f"{RESTART_S:g} s more between power losses, for real restarts", faults=tuple(faults), load=load)

    def _nearest(self, spec: FaultSpec) -> FaultSpec:
        """Return the possible fault that is most like `spec`.  A required fault is the point, so it stays."""
        if spec.required:
            return spec
        if spec.after is not None and "trigger" not in self._capabilities:
            return spec
        if spec.after is not None and spec.after.after not in self._subject.kind.triggers:
            self.notes.append(f"a trigger after persist instead of accept, which {self._subject.name} does not report")
            spec = replace(spec, after=replace(spec.after, after="persist"))
        if isinstance(spec, KillSpec) and spec.disk in POWER_LOSSES and f"kill-{spec.disk}" not in self._capabilities:
            if "kill-lose-unsynced" in self._capabilities:
                self.notes.append("a power loss without a torn write, which needs the disks of the sim backend")
                return replace(spec, disk="lose-unsynced")
            self.notes.append("a kill instead of a power loss, which needs the sim backend, or local with disk images")
            return replace(spec, disk="keep")
        hidden = "latency" in self._capabilities and "loss" not in self._capabilities
        if isinstance(spec, LinkSpec) and hidden and (spec.loss or spec.duplicate or spec.reorder):
            self.notes.append("latency instead of loss, duplication or reordering, which tcp hides")
            return replace(spec, loss=0.0, duplicate=0.0, reorder=0.0, latency_ms=spec.latency_ms or LATENCY_MS)
        return spec

    def _fit_costs(self) -> None:
        """Leave out the budgets for costs.  Work and footprint are usual checks, so they still report their figures."""
        checks = self.campaign.checks
        if costs := [check.name for check in checks if check.name in COST_CHECKS]:
            note = f"no budgets for {', '.join(costs)}: they were set for the reference mesh"
            self._leave_out(note, checks=tuple(check for check in checks if check.name not in costs))

    def _fit_availability(self) -> None:
        """Move the budget for answers to the time without faults, if faults stop nodes.

        The share of answers in such a run measures how fast the reference mesh writes and restarts.  Half of the share
        stays, so that a mesh cannot pass by answering nothing.  Drawn faults may leave no time without faults.
        """
        if self._subject.needs_majority:
            others = tuple(check for check in self.campaign.checks if check.name != "availability")
            if others != self.campaign.checks:
                self._change(
                    "no budget for availability: a system that needs a majority must refuse at times", checks=others
                )
        stops = [spec for spec in self.campaign.faults if kind_of(spec) in STOPS]
        checks = list(self.campaign.checks)
        for index, check in enumerate(checks):
            if not stops or check.name != "availability" or "ok_min" not in check.options:
                continue
            share = check.options["ok_min"]
            options = _without(check, ("info_max",)).options | {"ok_min": share / 2}
            if any(spec.required for spec in stops):
                options.setdefault("calm_ok_min", share)
            checks[index] = replace(check, options=options)
            budgets = ", ".join(f"{name} {value:g}" for name, value in options.items())
            note = f"half as many requests must succeed, because faults stop nodes (availability: {budgets})"
            self._change(note, checks=tuple(checks))


def _claim(type: str) -> str:
    """Return what the checkers demand of a type, as a clause."""
    workload = workload_named(type)
    if workload.claim:
        return workload.claim
    if workload.linearizable:
        return f"each {type} is linearizable"
    if workload.owned:
        return "all nodes learn the last write of each key's owner"
    if workload.writes:
        return f"each {type} converges to the result of its acknowledged writes"
    return f"each {type} passes its checker" + (" and converges" if workload.converges else "")


def _without(check: CheckSpec, names: Collection[str]) -> CheckSpec:
    return replace(check, options={name: value for name, value in check.options.items() if name not in names})
