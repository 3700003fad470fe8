"""What an accepted bug covers: its symptoms, under the faults that show it.  `find_cover` finds that out."""

from __future__ import annotations

from collections.abc import Collection, Iterable

import msgspec
from msgspec.structs import replace

from faults.descriptions import redescribed
from faults.kinds.kill import KILL, POWER_LOSS, TORN_WRITE, Kill
from faults.planned import PlannedFault
from harness.backends.support import kind_named
from harness.fit.fit import fault_kinds
from harness.plan.limits import FRAME_BYTES
from harness.plan.network import poor_links
from harness.plan.plan import Plan, link_limit
from harness.search.failures.signature import Symptom
from harness.shrink.simpler import MILDER, with_ordinary_network

LOSS = kind_named("loss")
LOST_OR_LATE = tuple(
    map(
        kind_named,
        ("cut", "filter", "disconnect", "loss", "latency", "rate", "reorder", "late", "old-messages", "pause"),
    )
)
"""These faults lose or delay messages, and a node cannot tell which of them does."""
IMPLIED = {
    KILL.shown: (POWER_LOSS.shown, TORN_WRITE.shown),
    POWER_LOSS.shown: (TORN_WRITE.shown,),
    **{kind: LOST_OR_LATE for kind in LOST_OR_LATE if kind != kind_named("pause")},
}
"""For a kind of fault, those that can do all that it does.  A pause also stops a node's timers, which no link does."""


class Cover(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The bug needs a fault of each list in `faults`: [["partition", "pause"], ["kill"]] is a kill, and one of two.

    Without any list, the bug needs no fault.
    """

    symptoms: list[Symptom]
    faults: list[list[str]]

    @property
    def kinds(self) -> set[str]:
        return {kind for alternatives in self.faults for kind in alternatives}

    def is_possible_in(self, plan: Plan) -> bool:
        """Whether the plan has the faults that the bug needs."""
        kinds = fault_kinds_in(plan)
        return all(kinds.intersection(alternatives) for alternatives in self.faults)

    def describe(self) -> str:
        """Return words such as "durability/lost-write under power loss or torn write"."""
        symptoms = _listed(map(str, self.symptoms), "and")
        if not self.faults:
            return f"{symptoms} under any fault or none"
        return f"{symptoms} under {', together with '.join(map(_kinds_in_words, self.faults))}"

    def seems_to_cover_resets(self) -> bool:
        """Whether its words about lost messages could be read to include a reset, which it does not cover."""
        return any(set(kinds).issuperset(LOST_OR_LATE) and kind_named("reset") not in kinds for kinds in self.faults)


def _kinds_in_words(kinds: list[str]) -> str:
    if set(kinds).issuperset(LOST_OR_LATE):
        others = [kind for kind in kinds if kind not in LOST_OR_LATE]
        kinds = [*others, "partition", "pause", "another fault that loses or delays messages"]
    return _listed(kinds, "or")


def _listed(words: Iterable[str], conjunction: str) -> str:
    *first, last = list(words) or ["nothing"]
    return f"{', '.join(first)} {conjunction} {last}" if first else last


def kinds_per_fault(plan: Plan) -> list[tuple[str, ...]]:
    """Return the kinds of each fault, each once.  One fault may have several, as a slow and lossy link does.

    A network that is poor throughout counts as a loss.
    """
    of_network = [(LOSS,)] if poor_links(plan.cluster) else []
    return [kinds for kinds in dict.fromkeys([*fault_kinds(plan).values(), *of_network]) if kinds]


def fault_kinds_in(plan: Plan) -> set[str]:
    return {kind for kinds in kinds_per_fault(plan) for kind in kinds}


def with_implied(kinds: Collection[str]) -> list[str]:
    """Return the kinds, and after them those that can do the same."""
    return list(dict.fromkeys([*kinds, *(implied for kind in kinds for implied in IMPLIED.get(kind, ()))]))


def without_kinds(plan: Plan, kinds: Collection[str]) -> Plan:
    """Return the plan without faults of these kinds.  A fault that has a milder form of another kind becomes that.

    So a power loss becomes a kill, which keeps any bug of a restart in sight.
    """
    if LOSS in kinds:
        plan = with_ordinary_network(plan)
    kinds_of = fault_kinds(plan)
    faults = []
    for planned in plan.faults:
        if set(kinds_of[planned.id]).isdisjoint(kinds):
            faults.append(planned)
        elif (milder := _milder(planned, kinds)) is not None:
            faults.append(redescribed(milder, plan.roles))
    # The other faults may now hit nothing, and the run may miss a situation.  That must not make it unknown.
    optional = tuple(replace(planned, required=False) for planned in faults)
    if not link_limit(optional) and plan.cluster.frame_bytes_max < (FRAME_BYTES.ge or 0):  # only such links allow it
        plan = replace(plan, cluster=replace(plan.cluster, frame_bytes_max=FRAME_BYTES.ge))
    return replace(plan, faults=optional, requires=())


def with_only_kinds(plan: Plan, kinds: Collection[str]) -> Plan:
    """Return the plan with no other faults than those of these kinds, not even as the milder form of another."""
    return without_kinds(plan, {*fault_kinds_in(plan), KILL.shown, POWER_LOSS.shown}.difference(kinds))


def _milder(planned: PlannedFault, kinds: Collection[str]) -> PlannedFault | None:
    """Return the harshest form of the fault that is milder than it, and of none of the `kinds`."""
    if not isinstance(planned.fault, Kill):
        return None
    for disk in reversed(MILDER.get(planned.fault.disk, ("keep",))):
        kill = replace(planned.fault, disk=disk)
        if kind_named(kill.needs()[0]) not in kinds:
            return replace(planned, fault=kill)
    return None
