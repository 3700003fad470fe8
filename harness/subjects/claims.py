"""What a subject's file claims.  That is decided here, before the first run, and no run changes it.

Each claim has the short runs that test it, and the evidence that counts.  These runs are the *opening* of a timed
sweep.  Some claims are made *by default*, because bundled campaigns can be red for them although the file has no word
about them.  These have no short runs, and a sweep need not test them.  The key `unclaimed` gives such a claim up.

`harness.outcome` says when a claim has held, and docs/reference/claims.md has this table for users.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import lru_cache
from typing import NamedTuple, get_args

from checkers.linear import leases
from checkers.linear.holds import STALE_HOLDER
from checkers.service import read_only, workers
from checkers.types import type_named
from checkers.values import counter, set_full
from faults.capability import Capability, Tolerance
from faults.kinds import ROWS, TOLERANCES
from faults.kinds.disk import Disk
from faults.kinds.failover import NODES_MIN
from faults.kinds.kill import FILE_DAMAGES, KILL, POWER_LOSS, TORN_WRITE, WIPE
from faults.kinds.leave import LEAVE
from faults.kinds.lost_reply import LOST_REPLY
from faults.kinds.reset import RESET
from faults.kinds.restore import RESTORE
from faults.kinds.skew import Skew
from faults.kinds.upgrade import UPGRADE
from faults.roles import exposed, size_of
from harness.plan.custom import workload_named
from harness.subjects.hooks import why_no_lies
from harness.subjects.maelstrom.workloads import NAMES as MAELSTROM_WORKLOADS
from harness.subjects.subject import Subject, Unclaimed, why_claimed, why_no_roster

FEW_TYPES = 3
"""If more types than these have the same guarantee, they share one claim."""


class Needs(NamedTuple):
    """The evidence for a claim: what a valid run must have had."""

    faults: tuple[str, ...] = ()
    """One of these must have taken effect: a kind of fault, or "leader" for any that was aimed at the leader.

    If there is none, any fault counts.
    """
    checker: str = ""
    action: str = ""
    """An action that must have succeeded, or a level of a write, such as "stable"."""
    seeds: bool = False
    """Whether the nodes must have known only their seeds."""
    types: tuple[str, ...] = ()
    """One of these must have had load."""
    budgets: bool = False
    """Whether the budgets in the subject's file must have been judged.  Then no fault is needed unless one is named."""
    real_time: bool = False
    campaigns: tuple[str, ...] = ()
    """The run must be of one of these bundled campaigns, because no other judges the claim.  It needs no fault."""


class Claim(NamedTuple):
    name: str
    says: str
    runs: tuple[str, ...]
    """The bundled campaigns that test it.  Any other run with its evidence counts, too."""
    needs: Needs = Needs()
    checkers: tuple[str, ...] = ()
    """An anomaly of these breaks the claim, or only the one named as in "latency/slow-answers".

    A claim about faults is also broken by any failure that needs them.
    """
    in_swarms: tuple[str, ...] = ()
    """The campaigns whose faults the swarms draw.  It is empty if the bundled swarms have these faults anyway."""
    optional: bool = False
    """Whether the file only implies the claim.  It is then reported, and fails nothing."""
    word: str = ""
    """The word of `tolerates`, if the file has it."""
    later_runs: tuple[str, ...] = ()
    """For a claim that is made by default: the bundled campaigns that test it, if a sweep has time for them."""
    needed_runs: tuple[str, ...] = ()
    """Those of `runs` that alone test a part of it.  Where they can run, it does not hold without them."""
    needs_rivals: bool = False
    """Whether its short run needs clients on several nodes, because a fault stops those of one node together."""
    needs_resets: bool = False
    """Whether a retry could break it.  It then also needs a run with one of RESETS, if the subject can get these."""

    def is_tested_by(self, campaign: str) -> bool:
        return campaign in self.runs or campaign in self.later_runs


class Row(NamedTuple):
    """`when` says for the manual what `applies` decides."""

    when: str
    applies: Callable[[Subject], bool]
    claim: Claim


GUARANTEE = Claim(
    "the guarantee of each type",
    "clients see what the type promises",
    ("opening-race", "opening-latency", "opening-partition"),
)
"""Each checker that no other claim names judges this one."""
SIGNATURES = "signatures"
PARTS = (
    Claim("cas", "a register has compare-and-set", ()),
    Claim("power-loss", "no acknowledged write is lost in a power loss", ()),
    Claim(SIGNATURES, "nodes verify signatures", (), Needs(campaigns=("opening-wrong-key", "opening-signer"))),
)
"""These are parts of other claims, and have a row only if the file gives them up."""
START_RUN = "opening-start"
RESETS_RUN = "opening-resets"
RESETS = (RESET.shown, LOST_REPLY.shown)
"""The faults after which a caller cannot know whether its request was carried out, although nothing has stopped."""
COMMON_RUNS = (*GUARANTEE.runs, "opening-power-loss", "opening-single-node", "opening-leader")
FAILOVER = "failover"
DURABILITY = "durability"
RECOVERY = "recovery"
TICK_BUDGETS = "tick budgets"
SPECIFIED_TICKS = "specification's tick budgets"
"""The row beside TICK_BUDGETS.  Those budgets decide the result, and these are only measured."""
MEMORY = "memory"
QUORUM_SAFETY = "quorum safety"
BYZANTINE = "byzantine"
_TICKS = Claim(
    TICK_BUDGETS,
    "each phase of a node's work keeps its budget",
    ("ticks",),
    Needs(checker="ticks", real_time=True),
    checkers=("ticks",),
)


def _tolerates(word: str) -> Callable[[Subject], bool]:
    return lambda subject: word in subject.tolerates


def _offers(offer: str) -> Callable[[Subject], bool]:
    return lambda subject: offer in subject.offers


def _survives_wipes(subject: Subject) -> bool:
    return "lost-disks" in subject.tolerates or (bool(subject.types) and subject.survives_wipes(subject.types))


def _fails_over(subject: Subject) -> bool:
    """A single server of a linearizable type implies no failover."""
    has_few_nodes = bool(subject.layout) and len(subject.layout[0].nodes) < NODES_MIN
    return subject.majority is True or (subject.needs_majority and not has_few_nodes)


def _compacts(subject: Subject) -> bool:
    has_such_type = any(workload.removes_offer == "compaction" for workload in subject.workloads.values())
    return has_such_type and "compaction" in subject.offers


def _under(name: str, says: str, faults: tuple[str, ...], *runs: str) -> Claim:
    """Return the claim that all other claims also hold under these faults, which the swarms then draw, too."""
    return Claim(name, says, runs, Needs(faults), in_swarms=runs)


def _shown(*rows: Capability) -> tuple[str, ...]:
    return tuple(dict.fromkeys(row.shown for row in rows))


def _row_of_word(tolerance: Tolerance) -> Row:
    """Return the row of a word that a fault's own module defines."""
    rows = [row for row in ROWS.values() if row.claim == tolerance]
    claim = _under(tolerance.word, tolerance.says, _shown(*rows), *tolerance.runs)
    if any(row.in_swarms for row in rows):
        claim = claim._replace(in_swarms=())
    return Row(f"tolerates `{tolerance.word}`", _tolerates(tolerance.word), claim)


def _also_under_resets(claim: Claim) -> Claim:
    """A swarm's reset may hit any one link.  Only RESETS_RUN aims at the replies of all calls, so it must run."""
    return claim._replace(runs=(*claim.runs, RESETS_RUN), needed_runs=(RESETS_RUN,), needs_resets=True)


def _judged_only_in(name: str, says: str, *campaigns: str, checkers: tuple[str, ...] = ()) -> Claim:
    return Claim(name, says, (), Needs(campaigns=campaigns), checkers, later_runs=campaigns)


def _gets_skews_by_default(subject: Subject) -> bool:
    has_clock = subject.kind.has_adapter  # a command gets a skew only if it offers `clock`
    return has_clock and not subject.claims_skew


def _is_tried_alone(subject: Subject) -> bool:
    has_free_size = not subject.layout and not subject.has_byzantine_quorums
    return has_free_size and subject.claims_durability and not subject.kind.budgets


TABLE = (
    Row(
        "the type `lease`",
        lambda subject: leases.TYPE in subject.types,
        Claim(
            "fencing",
            "a holder that has lost its lease cannot write over the next holder",
            ("lease",),
            Needs(checker=leases.NAME),
            checkers=(f"{leases.NAME}/{STALE_HOLDER}",),
            needs_rivals=True,
        ),
    ),
    Row(
        "its data is `durable`",
        lambda subject: subject.claims_durability and "power-loss" not in subject.unclaimed,
        Claim(
            DURABILITY,
            "no acknowledged write is lost, not even in a power loss",
            ("opening-power-loss", "opening-single-node"),
            Needs(faults=_shown(POWER_LOSS, TORN_WRITE)),
            checkers=("durability",),
        ),
    ),
    Row(
        "the same, with `power-loss` in `unclaimed`",
        lambda subject: subject.claims_durability and "power-loss" in subject.unclaimed,
        Claim(
            "durability under kills",
            "no acknowledged write is lost when a process is killed",
            ("opening-power-loss", "opening-single-node"),
            Needs(faults=_shown(KILL)),
            checkers=("durability",),
        ),
    ),
    Row(
        "always",
        lambda subject: True,
        Claim(
            RECOVERY,
            "no node or task crashes, and the nodes serve again after faults",
            ("opening-partition", "opening-power-loss", START_RUN),
            checkers=("crashes", "recovery", "availability"),
        ),
    ),
    Row(
        "a role with `workers = true`",
        lambda subject: any(role.workers for role in subject.layout),
        Claim(
            "workers",
            "after faults, each worker does new work when it is left alone",
            ("opening-partition", "opening-power-loss"),
            Needs(checker=workers.CHECK),
            checkers=(workers.CHECK, f"recovery/{workers.LATE_WORKER}"),
        ),
    ),
    Row(
        "tolerates `resends`",
        _tolerates("resends"),
        _also_under_resets(
            Claim(
                "resends",
                "a job's id can be submitted again, and has one effect",
                ("opening-power-loss", "opening-partition"),
                Needs(checker="job-queue", action="resend"),
                checkers=("job-queue/blocked-id",),
            )
        ),
    ),
    Row(
        "`invariants`",
        lambda subject: bool(subject.invariants),
        Claim(
            "invariants",
            "the file's invariants always hold",
            ("opening-partition",),
            Needs(checker="invariants"),
            checkers=("invariants",),
        ),
    ),
    Row(
        "offers `decisions`",
        _offers("decisions"),
        Claim(
            "agreement",
            "correct nodes never decide different values at one height",
            ("opening-partition",),
            Needs(checker="decisions"),
            checkers=("decisions",),
        ),
    ),
    Row(
        "`majority = true`",
        _fails_over,
        Claim(
            FAILOVER,
            "the other nodes serve while any one node is away",
            ("opening-failover",),
            Needs(faults=("failover",), checker="failover"),
            checkers=("failover",),
            in_swarms=("opening-failover",),
        ),
    ),
    Row(
        "offers `leader`",
        _offers("leader"),
        Claim("leader changes", "nothing breaks when the leader fails", ("opening-leader",), Needs(faults=("leader",))),
    ),
    Row(
        "offers `stable`, `events` and `visibility`",
        lambda subject: why_no_roster(subject) is None,
        Claim(
            QUORUM_SAFETY,
            "stable writes last, and quorum reads see them",
            ("behind", "minority-readonly", "acceptance"),
            Needs(checker="quorum", action="stable"),
            checkers=("quorum", "accountability", "partition", read_only.NAME),
        ),
    ),
    Row(
        "`[quorum]`, without these offers",
        lambda subject: subject.quorum is not None and why_no_roster(subject) is not None,
        Claim(
            QUORUM_SAFETY,
            "a side without a quorum is read-only, a side with one goes on, and all write again after the heal",
            ("quorum-sides",),
            Needs(campaigns=("quorum-sides", "acceptance")),
            checkers=("quorum", "partition", read_only.NAME),
            needed_runs=("quorum-sides",),
        ),
    ),
    Row(
        "the reference mesh",
        lambda subject: subject.kind.budgets and subject.claims_ticks,
        _TICKS._replace(runs=("acceptance",), needs=Needs(checker="ticks")),
    ),
    Row("`[ticks]`, or offers `ticks`", lambda subject: subject.claims_ticks and not subject.kind.budgets, _TICKS),
    Row(
        "`[latency]`",
        lambda subject: subject.latency is not None,
        Claim(
            "latency budgets",
            "at the file's rate, answers come within its budgets",
            ("opening-budget",),
            Needs(checker="latency", budgets=True, real_time=True),
            checkers=("latency/slow-answers",),
        ),
    ),
    Row(
        "`[latency]`",
        lambda subject: subject.latency is not None,
        Claim(
            "latency after a burst",
            "latency returns to its budgets after a burst of load",
            ("opening-burst",),
            Needs(faults=("burst",), checker="latency", budgets=True),
            checkers=("latency/slow-recovery",),
        ),
    ),
    Row(
        "offers `telemetry`",
        _offers("telemetry"),
        Claim(
            "telemetry",
            "what the nodes export agrees with the history",
            ("telemetry",),
            Needs(checker="telemetry"),
            checkers=("telemetry",),
        ),
    ),
    Row(
        "offers `members`",
        _offers("members"),
        Claim(
            "membership",
            "the nodes agree on their live members",
            ("opening-partition", "opening-leave"),
            Needs(checker="membership"),
            checkers=("membership",),
        ),
    ),
    Row(
        "offers `discovery`",
        _offers("discovery"),
        Claim(
            "discovery",
            "the nodes find each other through their seeds",
            ("opening-discovery",),
            Needs(seeds=True),
            in_swarms=("opening-discovery",),
        ),
    ),
    Row(
        "offers `compaction`, with the type `log`",
        _compacts,
        Claim("compaction", "a compacted log keeps what it must", ("opening-partition",), Needs(action="compact")),
    ),
    Row(
        "offers `member-changes`",
        _offers("member-changes"),
        Claim("member changes", "members can be removed and added", ("opening-member",), Needs(faults=("member",))),
    ),
    Row(
        "tolerates `rejoins`",
        _tolerates("rejoins"),
        Claim("rejoins", "a removed member can return with its disk", ("opening-rejoin",), Needs(faults=("rejoins",))),
    ),
    Row(
        "tolerates `leaves`, or implies it",
        lambda subject: subject.survives_leaves(subject.types),
        _under("leaves", "the other nodes go on when a node leaves for good", _shown(LEAVE), "opening-leave"),
    ),
    Row(
        "tolerates `lost-disks`, or implies it",
        _survives_wipes,
        _under("lost-disks", "the data survives the loss of a disk", _shown(WIPE, RESTORE), "opening-lost-disk"),
    ),
    Row(
        "tolerates `byzantine`",
        _tolerates("byzantine"),
        Claim(
            BYZANTINE,
            "a Byzantine node cannot break the correct ones",
            (
                "opening-twins",
                "opening-wrong-key",
                "opening-signer",
                "opening-altered-frames",
                "flawed-commits",
                "flawed-frames",
                "flawed-records",
                "greedy-peers",
            ),
            Needs(faults=("byzantine",)),
            checkers=("acceptance", "selection"),
            in_swarms=("opening-twins", "opening-altered-frames"),
            needed_runs=("opening-wrong-key", "opening-signer"),
        ),
    ),
    Row(
        "tolerates `byzantine`, and has the hook `sign`",
        lambda subject: why_no_lies(subject) is None,
        Claim(
            "lies",
            "a node that signs false messages cannot break the correct ones",
            ("opening-liar",),
            Needs(faults=("lie",)),
        ),
    ),
    *map(_row_of_word, TOLERANCES.values()),
    Row(
        "tolerates `duplicates`",
        _tolerates("duplicates"),
        _under("duplicates", "a message may arrive twice", _shown(ROWS["duplicate"]), "opening-duplicates"),
    ),
    Row(
        "tolerates `skew`, or offers `clock`",
        lambda subject: subject.claims_skew,
        Claim("skew", "wrong wall clocks change no result", ("opening-skew",), Needs(faults=_shown(*Skew.rows))),
    ),
    Row(
        "tolerates `kills`",
        _tolerates("kills"),
        Claim("kills", "a node may restart", ("opening-power-loss",), Needs(faults=_shown(KILL, POWER_LOSS))),
    ),
    Row(
        "`previous`",
        lambda subject: bool(subject.previous),
        _under("upgrades", "this version and the previous one work together", _shown(UPGRADE), "rolling-upgrade"),
    ),
    Row(
        "`data_files`",
        lambda subject: bool(subject.data_files),
        _under("damaged files", "a damaged file on one node loses nothing", _shown(*FILE_DAMAGES), "opening-damage"),
    ),
    Row(
        "by default, for any other subject with an adapter",
        _gets_skews_by_default,
        Claim(
            "skew",
            "wrong wall clocks change no result, but a node may stop",
            (),
            Needs(faults=_shown(*Skew.rows)),
            later_runs=("opening-skew", "clock-skew"),
        ),
    ),
    Row(
        "by default, for a subject with a disk",
        lambda subject: subject.kind.disks,
        Claim(
            "disk-errors",
            "a write or a sync that fails changes no result, but the node may stop",
            (),
            Needs(faults=_shown(*Disk.rows)),
            later_runs=("disk-errors",),
        ),
    ),
    Row(
        "by default, if its data is `durable` and the file fixes no number of nodes",
        _is_tried_alone,
        _judged_only_in(
            "single-node",
            "a cluster of one node returns the right data, and does not crash once it has served",
            "opening-single-node",
            "swarm-single-node",
            "swarm-single-scenes",
        ),
    ),
    Row(
        "by default, for a subject in Python",
        lambda subject: subject.simulated().kind.in_python,
        _judged_only_in(
            MEMORY,
            "memory stops growing when the writes stop",
            "long-calm",
            checkers=("leaks", "footprint/memory-grows"),
        ),
    ),
    Row(
        "by default, for the reference mesh",
        lambda subject: subject.kind.budgets,
        _judged_only_in(
            "cost budgets",
            "the work and the traffic for each write keep their budgets",
            "baseline",
            "halves",
            checkers=("work", "footprint/too-much-traffic"),
        ),
    ),
)


@lru_cache(maxsize=8)
def claims_of(subject: Subject) -> tuple[Claim, ...]:
    """Return the subject's claims, first those of its types.  Raises BadInput."""
    claims = list(_guarantees(subject))
    for row in TABLE:
        if not row.applies(subject) or row.claim.name in subject.unclaimed:
            continue
        claim = row.claim
        if claim.name in subject.tolerates:
            claim = claim._replace(word=claim.name)
        if claim.name == FAILOVER and subject.majority is None:
            claim = claim._replace(optional=True)
        claims.append(claim)
    return tuple(claims)


def given_up_claims(subject: Subject) -> list[Claim]:
    """Return the claims that the file names in `unclaimed`."""
    by_name = {claim.name: claim for claim in (*PARTS, *(row.claim for row in TABLE))}
    return [by_name[name] for name in dict.fromkeys(subject.unclaimed)]


def how_to_give_up(claim: Claim, subject: Subject) -> str:
    """Return the advice for a failure that needs this claim.  Return "" if the key `unclaimed` cannot take it."""
    if subject.file is None or claim.name not in get_args(Unclaimed) or why_claimed(subject, claim.name):
        return ""
    return how_to_unclaim(claim.name, subject)


def how_to_unclaim(word: str, subject: Subject) -> str:
    """Return the advice to add a word to `unclaimed`, or "" for the reference mesh, which has no file."""
    if subject.file is None:
        return ""
    words = ", ".join(f'"{name}"' for name in (*subject.unclaimed, word))
    return f"if {subject.name} does not promise that, write unclaimed = [{words}] in {subject.file.name}"


def how_to_withdraw(claim: Claim, subject: Subject) -> str:
    """Return the advice for a claim that this machine cannot test.  It names the key that makes the claim."""
    if claim.name == DURABILITY:
        return how_to_unclaim("power-loss", subject)
    keys = [row.when for row in TABLE if row.claim.name == claim.name and row.applies(subject)]
    if subject.file is None or not keys:
        return ""
    by_key = f"if {subject.name} does not promise that, remove this from {subject.file.name}: {keys[0]}"
    return how_to_give_up(claim, subject) or by_key


def _guarantees(subject: Subject) -> Iterator[Claim]:
    by_guarantee: dict[str, list[str]] = {}
    for type in subject.types:
        by_guarantee.setdefault(_guarantee_of(type, subject), []).append(type)
    needs = Needs(faults=("partition",) if _must_meet_partitions(subject) else ())

    def claim_for(types: list[str], name: str, says: str) -> Claim:
        claim = GUARANTEE._replace(name=name, says=says, needs=needs._replace(types=tuple(types)))
        if not any(shows_a_second_effect(type, subject) for type in types):
            return claim
        return _also_under_resets(claim) if subject.kind.has_adapter else claim._replace(needs_resets=True)

    for guarantee, types in by_guarantee.items():
        if len(types) > FEW_TYPES:
            yield claim_for(types, guarantee, f"clients see what each type promises: {', '.join(types)}")
            continue
        for type in types:
            yield claim_for([type], f"{guarantee} of {type}", demand_on(type, subject))


def shows_a_second_effect(type: str, subject: Subject) -> bool:
    """Whether a client could see that a write of this type was carried out twice.

    An adapter may read a set from a table or a list, in which a second add is a duplicate.
    """
    workload = subject.workloads[type]
    return not workload.idempotent or (subject.kind.has_adapter and workload.read.as_changes)


def _must_meet_partitions(subject: Subject) -> bool:
    """Whether the nodes must use links that a partition may hit.  Those of a Maelstrom program need not talk at all."""
    if not subject.networked or subject.kind.judged_by_protocol:
        return False
    roles = subject.layout
    return not roles or (size_of(roles) > 1 and bool(exposed(roles, "partition")))


def _guarantee_of(type: str, subject: Subject) -> str:
    """Return the field's name for what a type promises."""
    if type in subject.weak_types:
        return f"{subject.consistency} consistency"
    workload = subject.workloads[type]
    if workload.claim:
        return "guarantee"
    if workload.linearizable or _is_read_fresh(type, subject):
        return "linearizability"
    return "convergence" if workload.writes or workload.owned else "guarantee"


def _is_read_fresh(type: str, subject: Subject) -> bool:
    return subject.claims_fresh_reads and not {set_full.NAME, counter.NAME}.isdisjoint(type_named(type).judged_by)


def demand_on(type: str, subject: Subject) -> str:
    """Return what the checkers demand of a type, as a clause."""
    if type in subject.weak_types:
        return f"the reads and writes of {type} keep {subject.consistency} consistency"
    in_maelstrom = MAELSTROM_WORKLOADS.get(subject.maelstrom_workload)
    if in_maelstrom and in_maelstrom.claim:
        return in_maelstrom.claim
    workload = workload_named(type)
    if workload.claim:
        return workload.claim
    if workload.linearizable or _is_read_fresh(type, subject):
        return f"each {type} is linearizable"
    if workload.owned:
        return "all nodes learn the last write of each key's owner"
    if workload.writes:
        return f"each {type} converges to the result of its acknowledged writes"
    if workload.converges:
        return f"each {type} passes its checker and converges"
    return f"each {type} passes its checker"
