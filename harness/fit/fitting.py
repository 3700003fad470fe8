"""Rewrites a campaign so that a subject other than the reference mesh can run it.

A *campaign* describes a test: its cluster, workloads, faults and checks.  The *subject* is the system under test.  The
*bundled* campaigns, which come with the harness, were written for our own subject, the *reference mesh*.

`harness.fit.fit` creates a `Fitting` for each campaign that has `fit.enabled`, before the campaign is compiled.  Each
`_fit_*` method adapts one aspect, and most add a note for the user.  For example, a subject that has only registers
gets the note "register instead of gset, which my-store does not have".

What is essential to a campaign is never changed: its `required` faults, the types in `fit.keep_types`, and its roster,
Byzantine nodes and packet loss unless `fit.optional` names them.  If the subject cannot have such a part,
`plan_obstacles` later gives the reason to skip the campaign.

There are two kinds of change.  `_change` substitutes something equivalent.  `_weaken` makes the campaign test less, so
it also replaces `shows`, the sentence that tells the user what a passed run has shown.

The steps run once, in the order of `Fitting.__init__`, and each sees the result of the earlier ones.  The types come
early, because most other steps look at the workloads.  `_fit_pace` scales all times, so it comes before every step that
sets a time.

Terms used here:

- A *swarm* is the table `[swarm]`, from which the seed draws many short faults.
- A *capability* is something that the backend can do to this subject, such as "kill-torn" or "latency".
- A subject *offers* optional requests and reports, such as "leader", which names its current leader.
- The *heal* is the end of all faults, after which the nodes must recover.
- A *round* is the time in which the subject replaces a leader, or spreads a write.
- The *roster* is the list of voters that stable writes and quorum reads need.
- A subject under the *node contract* (`kind.contract`) was written for this harness, and promises to answer under
  faults.  `kind.budgets` is true only for the reference mesh.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import get_args

from msgspec.structs import replace

from checkers.effects import effects_of
from faults.capability import Capability
from faults.kinds import ROWS, FaultSpec, acts_like, kind_of
from faults.kinds.byzantine import ByzantineSpec
from faults.kinds.disk import DiskSpec
from faults.kinds.failover import FailoverSpec
from faults.kinds.kill import POWER_LOSSES, KillSpec
from faults.kinds.lag import LagSpec
from faults.kinds.link import LinkSpec
from faults.kinds.scenes import ScenesSpec
from faults.kinds.skew import SkewSpec
from faults.kinds.slow_disk import SlowDiskSpec
from faults.kinds.twins import TwinsSpec
from faults.streams import stream
from faults.swarm import DEFAULT_KINDS, ROW_OF
from faults.swarm_resets import DRAWS
from faults.upkeep import Upkeep
from harness.fit.checks.guarantee import describe_guarantee, has_users_sentence
from harness.fit.cluster.byzantine_quorums import size_for
from harness.fit.cluster.pace import for_remote_calls, stretched, time_factor
from harness.fit.faults.failover import possible_failover
from harness.fit.faults.good_network import GOOD_NETWORK, as_faults, must_end_at_heal
from harness.fit.load.types import as_type, with_capped_background_load
from harness.plan.campaign import Campaign, CheckSpec, Load, NodeLimits, WorkloadSpec
from harness.plan.custom import workload_named
from harness.plan.members import CHECK
from harness.subjects.subject import Subject, not_tolerated, previous_of, why_no_roster
from harness.subjects.tick_budgets import check_options
from harness.support.named import is_reference

SUBSTITUTE_LATENCY_MS = 100.0
"""The latency that replaces loss, duplication or reordering on a transport that hides them."""
RESTART_S = 2.0
"""The time that a real node needs to restart and take writes again, before its next power loss."""
OTHER_TYPES_SHARE = 0.3
"""The share of seeds in which a campaign for consensus systems loads types other than the ones that it names."""
SMALL_WRITES_FACTOR = 2
"""The factor by which a swarm's rate grows if the subject cannot take its large values."""
ROUNDS_TO_RECOVER = 10
"""The number of rounds that a subject gets to recover from faults."""
COST_CHECKS = ("work", "footprint", "ticks")
"""The checks whose budgets in bundled campaigns were set for the reference mesh."""
ROSTER_CHECKS = ("quorum", "partition", "accountability")
"""The checks that make sense only in a cluster with a roster."""
ROSTER_OPTIONS = ("stable_ok_min", "quorum_ok_min")
"""The options of other checks that make sense only with a roster."""


class Fitting:
    """Fits a campaign, whose ranges are already resolved, to a subject and the capabilities of its backend.

    The constructor does all the work.  Afterwards, `campaign` is the result and `notes` describes the changes.
    """

    def __init__(self, campaign: Campaign, seed: int, subject: Subject, capabilities: Collection[str]) -> None:
        self.campaign = campaign
        self.notes: list[str] = []
        self._subject = subject
        self._capabilities = capabilities
        self._fit_backlog(seed)
        if subject.types:
            self._fit_types(seed)
            self._fit_keys()
            self._fit_route()
            self._fit_weak_model()
        else:
            self._fit_no_data()
        self._fit_swarm()
        self._fit_clock_steps()
        self._fit_failover(seed)
        self._fit_pace()
        self._fit_wipes()
        self._fit_disks()
        self._fit_roster()
        self._fit_byzantine()
        self._fit_twins_and_tampering()
        self._fit_reports()
        self._fit_loss()
        self._fit_deadline()
        self._fit_restarts()
        self._fit_timeout()
        if not subject.kind.contract:
            self._fit_network()
            self._drop_contract_demands()
        self._end_poor_network()
        if not subject.kind.budgets:
            self.campaign = replace(self.campaign, faults=tuple(map(self._nearest_possible, self.campaign.faults)))
            self._fit_costs()
            self._fit_availability()

    def _change(self, note: str, **fields: object) -> None:
        """Replace these fields of the campaign, and add the note."""
        self.campaign = replace(self.campaign, **fields)
        self.notes.append(note)

    def _weaken(self, note: str, **fields: object) -> None:
        """Make a change after which the campaign tests less, and switch to its weaker sentence `fit.shows`."""
        self._change(note, shows=self.campaign.fit.shows or self.campaign.shows, **fields)

    def _fit_backlog(self, seed: int) -> None:
        """Replace a swarm's large values by more small writes, if the subject cannot take large values.

        A swarm uses large values only as the cheapest way to build up a large backlog.
        """
        subject, original = self._subject, self.campaign.workloads
        if self.campaign.swarm is None or not any(spec.value_bytes for spec in original):
            return
        candidates = [subject.workloads[type] for type in self._candidate_types(seed)]
        growing = [workload for workload in candidates if workload.grows]
        # A type `grows` if it can carry large values, and is `owned` if each of its keys belongs to one node.
        if growing and ("long-strings" in subject.takes or all(workload.owned for workload in growing)):
            return
        workloads = tuple(
            replace(spec, value_bytes=None, rate=spec.rate * SMALL_WRITES_FACTOR) if spec.value_bytes else spec
            for spec in original
        )
        self._change(f"more writes instead of large ones, which {subject.name} does not take", workloads=workloads)

    def _fit_types(self, seed: int) -> None:
        """Replace each workload type that is not in `_candidate_types` by one that is.

        The replacement is the suitable type with the fewest workloads so far, so that the run covers many types.
        """
        original = self.campaign.workloads
        workloads = list(original)
        offered = self._subject.workloads
        candidates = self._candidate_types(seed)
        replaced_by: dict[str, list[str]] = {}
        for index, spec in enumerate(workloads):
            if spec.type in candidates or spec.type in self.campaign.fit.keep_types:
                continue
            stream(seed, "fit", index).shuffle(candidates)  # the seed breaks ties in `min` below
            suitable = [name for name in candidates if self._can_replace(name, spec)]
            if not suitable:
                continue
            types_in_use = [workload.type for workload in workloads]
            chosen = min(suitable, key=types_in_use.count)
            workloads[index] = as_type(spec, chosen, offered[chosen], load_s=self.campaign.load_s)
            if not spec.has_no_type:
                replaced_by.setdefault(chosen, []).append(spec.type)
        for chosen, replaced in replaced_by.items():
            note = f"{chosen} instead of {', '.join(dict.fromkeys(replaced))}"
            subject_has_them = self.campaign.fit.only == "majority" and all(name in offered for name in replaced)
            if not subject_has_them:
                note += f", which {self._subject.name} does not have"
            self._change(note, workloads=tuple(workloads))
        if tuple(workloads) != original:
            self.campaign = with_capped_background_load(replace(self.campaign, workloads=tuple(workloads)))

    def _candidate_types(self, seed: int) -> list[str]:
        """Return the subject's types that this seed may load.

        A campaign for consensus systems prefers linearizable types, and any other campaign prefers the rest.  A
        campaign with an upgrade prefers types that the previous version has, too.  A preference that leaves no type is
        ignored.
        """
        offered = self._subject.workloads
        for_majority = self.campaign.fit.only == "majority"
        types = [name for name, workload in offered.items() if workload.linearizable == for_majority]
        has_scenes = any(isinstance(spec, ScenesSpec) for spec in self.campaign.faults)
        if not types or has_scenes:  # the fault `scenes` works with any type
            types = list(offered)
        if for_majority and stream(seed, "fit").random() < OTHER_TYPES_SHARE:
            original = {spec.type for spec in self.campaign.workloads}
            types = [name for name in offered if name not in original] or types
        if self._subject.previous and "upgrade" in map(kind_of, self.campaign.faults):
            of_previous_version = previous_of(self._subject).types
            types = [name for name in types if name in of_previous_version] or types
        return sorted(types)

    def _can_replace(self, type: str, spec: WorkloadSpec) -> bool:
        """Return whether the subject's `type` can carry the workload `spec`."""
        workload = self._subject.workloads[type]
        if spec.value_bytes and not workload.grows:
            return False
        if spec.reads < 1:
            return True
        # The workload only reads.  A user's type ("module:name") may ignore that and write anyway.  The checkers of
        # queues, logs and sessions have nothing to judge without writes, so the verdict would be unknown.
        return not is_reference(type) and tuple(workload.reads) == ("read",) and not workload.sessions

    def _fit_keys(self) -> None:
        """Drop the removes that the subject lacks, and cap the size of values on keys that a node owns."""
        name, keys = self._subject.name, self._subject.owned_keys
        workloads = list(self.campaign.workloads)
        for index, spec in enumerate(workloads):
            workload = workload_named(spec.type)
            if spec.removes and workload.removes_offer and workload.removes_offer not in self._subject.offers:
                workloads[index] = replace(spec, removes=0.0)
                self._weaken(f"no removes: {name} does not offer {workload.removes_offer}", workloads=tuple(workloads))
            if not workload.owned:
                continue
            if spec.removes and not keys.deletes:
                workloads[index] = replace(spec, removes=0.0)
                self._weaken(f"no deletes: {name} has none", workloads=tuple(workloads))
            if keys.value_bytes_max and spec.value_bytes and spec.value_bytes > keys.value_bytes_max:
                workloads[index] = replace(workloads[index], value_bytes=keys.value_bytes_max)
                note = f"values of {keys.value_bytes_max:,} bytes: {name} takes no larger ones"
                self._weaken(note, workloads=tuple(workloads))

    def _fit_route(self) -> None:
        """Give each workload without a `route` that of the subject file.  The route says which node a client asks."""
        route, original = self._subject.route, self.campaign.workloads
        workloads = tuple(replace(spec, route=spec.route or route) for spec in original)
        if workloads != original:
            self._change(f'clients take route = "{route}", as {self._subject.name} asks', workloads=workloads)

    def _fit_weak_model(self) -> None:
        """Note which types are checked under a weak consistency model, because the subject claims no more.

        This step changes no workload.  The compiler swaps in the weaker ones, because a user's campaign needs them,
        too.
        """
        subject = self._subject
        weak = [spec for spec in self.campaign.workloads if spec.type in subject.weak_types]
        if not weak:
            return
        types = " and ".join(sorted({spec.type for spec in weak}))
        note = f"{types} under the model {subject.consistency}, as {subject.name} claims"
        if all(spec.route in (None, "stay") for spec in weak):
            note += "; each client stays on its node"
        self.notes.append(note)
        self._restate_shows()

    def _fit_no_data(self) -> None:
        """For a subject that stores no data, replace the workloads by a check of the membership lists."""
        campaign = self.campaign
        needs_its_data = any(spec.type in campaign.fit.keep_types or spec.value_bytes for spec in campaign.workloads)
        if needs_its_data:
            return
        checks = campaign.checks
        if not any(check.name == CHECK for check in checks):
            checks = (*checks, CheckSpec(name=CHECK))
        self._change(f"only members are judged: {self._subject.name} has no data", workloads=(), checks=checks)

    def _fit_swarm(self) -> None:
        """Limit the swarm to the kinds of fault that are possible.

        Dropping the impossible faults after the draw would leave the run with fewer faults than intended.
        """
        swarm = self.campaign.swarm
        if not swarm:
            return
        kinds = swarm.kinds
        if ROW_OF["torn"].name not in self._capabilities:
            kinds = tuple("power-loss" if kind == "torn" else kind for kind in kinds)
        if not self._subject.claims_durability:
            kinds = tuple(kind for kind in kinds if kind != "failed-sync")
        kinds = tuple(kind for kind in kinds if ROW_OF[kind].name in self._capabilities)
        if not kinds and not self._subject.kind.disks:  # otherwise a swarm of disk faults would have no faults at all
            kinds = tuple(kind for kind in DEFAULT_KINDS if ROW_OF[kind].name in self._capabilities)
        if not kinds:
            self.campaign = replace(self.campaign, swarm=None)
            return
        aimed = swarm.aimed and "leader" in self._subject.offers
        upkeep = tuple(kind for kind in swarm.upkeep or self._default_upkeep() if kind in self._capabilities)
        resets = tuple(kind for kind in swarm.resets or DRAWS if self._may_draw(ROWS[kind]))
        swarm = replace(swarm, kinds=kinds, aimed=aimed, upkeep=upkeep, resets=resets)
        self.campaign = replace(self.campaign, swarm=swarm)

    def _may_draw(self, capability: Capability) -> bool:
        """Return whether the backend has this capability, and the subject claims any tolerance that it needs."""
        is_claimed = capability.claim is None or capability.claim.word in self._subject.tolerates
        return is_claimed and capability.name in self._capabilities

    def _fit_clock_steps(self) -> None:
        """Drop a swarm's optional clock steps, unless the subject claims to tolerate skew.

        A step leaves the clock wrong for the rest of the run.
        """
        campaign, subject = self.campaign, self._subject
        if campaign.swarm is None or subject.claims_skew:
            return
        others = tuple(spec for spec in campaign.faults if not _is_optional_clock_step(spec))
        if others != campaign.faults:
            note = f"no step of a clock: {not_tolerated(subject, 'skew')}"
            self._change(note, faults=others, load=_with_fixed_length(campaign))

    def _default_upkeep(self) -> tuple[Upkeep, ...]:
        """Return the maintenance faults (graceful restarts, operator actions) for a swarm that names none.

        Only a program with an adapter has its own code for them.  The fault `scenes` plays short scripted sequences,
        which include the operator actions.  If that fault is possible, the swarm gets only restarts, because it could
        do no more than put a crash right after an operator action.
        """
        if not self._subject.kind.has_adapter:
            return ()
        return ("restart",) if "scenes" in self._capabilities else get_args(Upkeep)

    def _fit_failover(self, seed: int) -> None:
        """Adapt each `failover` fault.

        If the subject cannot name its leader, the seed selects the node, so that consecutive seeds cover all nodes.
        """
        roles = self._subject.layout
        candidates = len(roles[0].nodes) if roles else size_for(self._subject, self.campaign.cluster.nodes)
        node = seed % candidates
        faults = tuple(
            possible_failover(spec, self._subject, self._capabilities, node=node)
            if isinstance(spec, FailoverSpec)
            else spec
            for spec in self.campaign.faults
        )
        self.campaign = replace(self.campaign, faults=faults)

    def _fit_pace(self) -> None:
        """Scale the campaign's times to the length of the subject's round."""
        subject = self._subject
        round_s = subject.round_s or subject.kind.round_s
        if (factor := time_factor(self.campaign, round_s)) != 1:
            self.campaign = stretched(self.campaign, factor)
            self.notes.append(f"{factor:.2g} times the times, for rounds of {round_s:g} s (round_s)")

    def _fit_wipes(self) -> None:
        """Replace disk wipes by plain kills, if the subject does not claim to survive the loss of a disk."""
        campaign, subject = self.campaign, self._subject
        if campaign.fit.opening:  # one of the short runs that begin a sweep, which exists only for its single fault
            return
        faults = tuple(
            replace(spec, disk="keep") if isinstance(spec, KillSpec) and spec.disk == "wipe" else spec
            for spec in campaign.faults
        )
        types = [spec.type for spec in campaign.workloads]
        if faults != campaign.faults and subject.types and not subject.survives_wipes(types):
            self._weaken(f"a kill instead of a wipe: {not_tolerated(subject, 'lost-disks')}", faults=faults)

    def _fit_disks(self) -> None:
        """Make the faults that need disk writes optional, if the subject claims no durability.

        Such a subject may never write to its disk, and a required fault without effect would make the run unknown.
        """
        if self._subject.claims_durability:
            return
        faults = tuple(replace(spec, required=False) if _needs_writes(spec) else spec for spec in self.campaign.faults)
        if faults != self.campaign.faults and self._subject.kind.disks:
            self._change(
                f"faults of the disk may hit nothing: {self._subject.name} claims no durability", faults=faults
            )

    def _drop_contract_demands(self) -> None:
        """Drop the demands of the node contract.  Other subjects claim only what their types and files say."""
        self._drop_availability(f"{self._subject.name} may refuse during and after faults")
        if self.notes:
            self._restate_shows()

    def _end_poor_network(self) -> None:
        """Turn a slow or lossy network into faults, so that the nodes start and recover on a good network."""
        campaign = self.campaign
        if not must_end_at_heal(campaign, self._subject):
            return
        self._change(
            "the network is poor only from the first request to the heal",
            network=GOOD_NETWORK,
            faults=(*campaign.faults, *as_faults(campaign.network)),
            load=_with_fixed_length(campaign),
        )
        self._restate_shows()

    def _drop_availability(self, reason: str) -> None:
        others = tuple(check for check in self.campaign.checks if check.name != "availability")
        if others != self.campaign.checks:
            self._change(f"no budget for availability: {reason}", checks=others)

    def _restate_shows(self) -> None:
        """Rewrite the sentence `shows` to say what the checkers demand of this subject.  A user's sentence stays."""
        campaign = self.campaign
        if campaign.expect.validity != "valid" or has_users_sentence(campaign):
            return
        shows = describe_guarantee(self._subject, (spec.type for spec in campaign.workloads))
        self.campaign = replace(campaign, shows=shows, fit=replace(campaign.fit, shows=shows))

    def _fit_network(self) -> None:
        """On a slow network, add clients and lengthen their timeout."""
        fitted = for_remote_calls(self.campaign)
        if fitted != self.campaign:
            self.campaign = fitted
            self.notes.append("more clients, which wait longer: a request may cross the slow network")

    def _fit_timeout(self) -> None:
        """Raise the clients' timeout to the `timeout_s` of the subject file."""
        load, timeout_s = self.campaign.load, self._subject.timeout_s
        if timeout_s * 1000 > load.operation_timeout_ms:
            note = f"clients wait {timeout_s:g} s for an answer, as {self._subject.name} asks"
            self._change(note, load=replace(load, operation_timeout_ms=timeout_s * 1000))

    def _fit_roster(self) -> None:
        """Remove an optional roster, with its stable writes and quorum reads, if the subject does not support it.

        The roster stays if, without it, the campaign would expect anomalies that its workloads cannot find.
        """
        campaign = self.campaign
        reason = why_no_roster(self._subject)
        has_optional_roster = campaign.cluster.roster and "roster" in campaign.fit.optional
        if not reason or not has_optional_roster:
            return
        findable = {name for spec in campaign.workloads for name in workload_named(spec.type).anomalies}
        if not findable.issuperset(campaign.fit.expect.anomalies):
            return
        self._weaken(
            f"no stable writes or quorum reads: {reason}",
            expect=campaign.fit.expect if campaign.fit.expect.anomalies else campaign.expect,
            cluster=replace(campaign.cluster, roster=False, gate_local_writes=False, limits=NodeLimits()),
            workloads=tuple(replace(spec, stable=0.0, quorum=0.0) for spec in campaign.workloads),
            checks=tuple(
                _without_options(check, ROSTER_OPTIONS) for check in campaign.checks if check.name not in ROSTER_CHECKS
            ),
        )

    def _fit_byzantine(self) -> None:
        """Drop optional `byzantine` faults, if the harness cannot act as a Byzantine node in the subject's protocol."""
        campaign = self.campaign
        backend_has_them = any(name.startswith("byzantine") for name in self._capabilities)
        if backend_has_them and not why_no_roster(self._subject):
            return
        others = tuple(spec for spec in campaign.faults if not isinstance(spec, ByzantineSpec))
        if others != campaign.faults and "byzantine" in campaign.fit.optional:
            note = f"no Byzantine nodes: the harness cannot lie in the protocol of {self._subject.name}"
            self._weaken(note, faults=others, load=_with_fixed_length(campaign))

    def _fit_twins_and_tampering(self) -> None:
        """Drop optional twins and tampered frames, unless the subject claims to tolerate Byzantine nodes.

        This must happen before the campaign is compiled.  Otherwise the affected nodes would count as Byzantine, and
        would get no load and no checks.
        """
        if "byzantine" in self._subject.tolerates:
            return
        original = self.campaign
        for spec in original.faults:
            if spec.required:
                continue
            if isinstance(spec, TwinsSpec):
                what = "twins"
            elif isinstance(spec, LinkSpec) and spec.byzantine:
                what = "replayed or altered frames"
            else:
                continue
            others = tuple(other for other in self.campaign.faults if other is not spec)
            note = f"no {what}: {not_tolerated(self._subject, 'byzantine')}"
            self._change(note, faults=others, load=_with_fixed_length(original))

    def _fit_reports(self) -> None:
        """Stop observing the nodes' resources, if the subject does not report events."""
        cluster = self.campaign.cluster
        if "resources" in cluster.observe and "events" not in self._subject.offers:
            observe = tuple(name for name in cluster.observe if name != "resources")
            note = f"no check of resources: {self._subject.name} does not offer events"
            self._change(note, cluster=replace(cluster, observe=observe))

    def _fit_loss(self) -> None:
        """Remove optional packet loss from the network, if the transport hides it."""
        campaign = self.campaign
        if campaign.network.loss and "loss" not in self._capabilities and "loss" in campaign.fit.optional:
            self._weaken("no loss on the network: tcp hides it", network=replace(campaign.network, loss=0.0))

    def _fit_deadline(self) -> None:
        """Raise the deadline for convergence to the subject's `deadline_s`.

        If the subject's round is longer than a second, the deadline is also at least ROUNDS_TO_RECOVER rounds.
        """
        cluster, deadline_s = self.campaign.cluster, self._subject.deadline_s
        round_s = self._subject.round_s or 0
        if round_s > 1:
            deadline_s = max(deadline_s, ROUNDS_TO_RECOVER * round_s)
        if deadline_s > cluster.deadline_s:
            note = f"at least {deadline_s:g} s to converge, as {self._subject.name} asks"
            self._change(note, cluster=replace(cluster, deadline_s=deadline_s))

    def _fit_restarts(self) -> None:
        """Space out repeated power losses on real disks.  A node that is still starting has nothing to lose."""
        real_disks = "kill-lose-unsynced" in self._capabilities and "kill-torn" not in self._capabilities
        if not real_disks or not self._subject.claims_durability:
            return
        faults = list(self.campaign.faults)
        repeated_kills = {
            index: spec
            for index, spec in enumerate(faults)
            if isinstance(spec, KillSpec) and spec.required and spec.every_s
        }
        if not any(spec.disk == "lose-unsynced" for spec in repeated_kills.values()):
            return
        for index, spec in repeated_kills.items():
            faults[index] = replace(spec, every_s=(spec.every_s or 0.0) + RESTART_S)
        load = self.campaign.load
        if load.duration_s is not None:
            most_repeats = max(spec.times for spec in repeated_kills.values())
            load = replace(load, duration_s=load.duration_s + RESTART_S * most_repeats)
        self._change(f"{RESTART_S:g} s more between power losses, for real restarts", faults=tuple(faults), load=load)

    def _nearest_possible(self, spec: FaultSpec) -> FaultSpec:
        """Return the possible fault that is most like `spec`.  A required fault stays as it is."""
        if spec.required:
            return spec
        if spec.after is not None and spec.after.after != "acknowledge":
            if "trigger" not in self._capabilities:
                return spec
            if spec.after.after not in self._subject.kind.triggers:
                name = self._subject.name
                self.notes.append(f"a trigger after persist instead of accept, which {name} does not report")
                spec = replace(spec, after=replace(spec.after, after="persist"))
        if isinstance(spec, LagSpec) and spec.leader and "leader" not in self._subject.offers:
            self.notes.append(f"a drawn node lags: {self._subject.name} does not offer leader")
            return replace(spec, leader=False, nodes=None, pick=1)
        if isinstance(spec, KillSpec) and spec.disk in POWER_LOSSES and f"kill-{spec.disk}" not in self._capabilities:
            if "kill-lose-unsynced" in self._capabilities:
                self.notes.append("a power loss without a torn write, which needs the disks of the sim backend")
                return replace(spec, disk="lose-unsynced")
            if self._subject.kind.disks:
                note = "a kill instead of a power loss, which needs the sim backend, or local with disk images"
            else:
                note = f"a kill instead of a power loss: {self._subject.name} has no disk"
            self.notes.append(note)
            return replace(spec, disk="keep")
        if isinstance(spec, LinkSpec) and spec.duplicate and spec.reorder and not self._subject.may_get("duplicate"):
            self.notes.append(f"reordering without duplication: {not_tolerated(self._subject, 'duplicates')}")
            return replace(spec, duplicate=0.0)
        transport_hides_loss = "latency" in self._capabilities and "loss" not in self._capabilities
        if isinstance(spec, LinkSpec) and transport_hides_loss and (spec.loss or spec.duplicate or spec.reorder):
            self.notes.append("latency instead of loss, duplication or reordering, which tcp hides")
            return replace(
                spec, loss=0.0, duplicate=0.0, reorder=0.0, latency_ms=spec.latency_ms or SUBSTITUTE_LATENCY_MS
            )
        return spec

    def _fit_costs(self) -> None:
        """Drop the budgets for costs, which were set for the reference mesh.

        If the subject file has its own tick budgets, the check `ticks` gets those.  `work` and `footprint` are default
        checks, so they still report their figures.
        """
        checks, subject = self.campaign.checks, self._subject
        if subject.claims_ticks and any(check.name == "ticks" for check in checks):
            claimed = CheckSpec(name="ticks", options=check_options(subject.ticks or {}))
            checks = tuple(claimed if check.name == "ticks" else check for check in checks)
            self.campaign = replace(self.campaign, checks=checks)
        unclaimed = [name for name in COST_CHECKS if name != "ticks" or not subject.claims_ticks]
        if costs := [check.name for check in checks if check.name in unclaimed]:
            note = f"no budgets for {', '.join(costs)}: they were not set for {subject.name}"
            self._weaken(note, checks=tuple(check for check in checks if check.name not in costs))

    def _fit_availability(self) -> None:
        """Relax the required share of successful requests (`ok_min`), if faults stop nodes.

        In such a run, the share mostly measures how fast the reference mesh writes and restarts.  So:

        - The whole run needs only half of the share.  That still keeps a subject from passing by answering nothing.
        - The time without faults needs the full share (`calm_ok_min`).  This is set only if a required fault stops
          nodes, because optional faults may leave no such time.
        - `info_max` and `start_max_s`, which were also set for the reference mesh, fall back to the checker's defaults.
        """
        if self._subject.needs_majority:
            self._drop_availability("a system that needs a majority must refuse at times")
        stopping_faults = [spec for spec in self.campaign.faults if _interrupts_service(spec)]
        if not stopping_faults:
            return
        checks = list(self.campaign.checks)
        for index, check in enumerate(checks):
            if check.name != "availability" or "ok_min" not in check.options:
                continue
            share = check.options["ok_min"]
            options = _without_options(check, ("info_max", "start_max_s")).options | {"ok_min": share / 2}
            if any(spec.required for spec in stopping_faults):
                options.setdefault("calm_ok_min", share)
            checks[index] = replace(check, options=options)
            budgets = ", ".join(f"{name} {value:g}" for name, value in options.items())
            note = f"half as many requests must succeed, because faults stop nodes (availability: {budgets})"
            self._change(note, checks=tuple(checks))


def _with_fixed_length(campaign: Campaign) -> Load:
    """Return the campaign's load with an explicit duration.

    By default the load ends shortly after the last fault, so removing a fault would shorten it.
    """
    return replace(campaign.load, duration_s=campaign.load_s)


def _is_optional_clock_step(spec: FaultSpec) -> bool:
    return isinstance(spec, SkewSpec) and spec.mode == "step" and not spec.required


def _needs_writes(spec: FaultSpec) -> bool:
    """Return whether the fault has an effect only if the subject writes to its disk."""
    waits_for_a_write = spec.after is not None and spec.after.after == "persist"
    return waits_for_a_write or isinstance(spec, DiskSpec | SlowDiskSpec)


def _interrupts_service(spec: FaultSpec) -> bool:
    """Return whether clients may ask a node that the fault has stopped.  They never ask one that has left."""
    effects = effects_of(acts_like(spec))
    return (effects.stops or effects.may_kill) and not effects.for_good


def _without_options(check: CheckSpec, names: Collection[str]) -> CheckSpec:
    return replace(check, options={name: value for name, value in check.options.items() if name not in names})
