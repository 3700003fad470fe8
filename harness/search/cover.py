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
from harness.plan.plan import Plan
from harness.search.signature import Symptom
from harness.shrink.simpler import MILDER

HARSHER = {KILL.shown: (POWER_LOSS.shown, TORN_WRITE.shown), POWER_LOSS.shown: (TORN_WRITE.shown,)}
"""The kinds of faults that do all that another kind does."""


class Cover(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The bug needs a fault of each list in `faults`: [["partition", "pause"], ["kill"]] is a kill, and one of two.

    Without any list, the bug needs no fault.
    """

    symptoms: list[Symptom]
    faults: list[list[str]]

    def is_possible_in(self, plan: Plan) -> bool:
        """Whether the plan has the faults that the bug needs."""
        kinds = kinds_in(plan)
        return all(kinds.intersection(alternatives) for alternatives in self.faults)

    def in_words(self) -> str:
        """Return words such as "durability/lost-write under power loss or torn write"."""
        symptoms = _listed(map(str, self.symptoms), "and")
        if not self.faults:
            return f"{symptoms} under any fault or none"
        return f"{symptoms} under {', together with '.join(_listed(kinds, 'or') for kinds in self.faults)}"


def _listed(words: Iterable[str], conjunction: str) -> str:
    *first, last = list(words) or ["nothing"]
    return f"{', '.join(first)} {conjunction} {last}" if first else last


def kinds_in(plan: Plan) -> set[str]:
    return {kind for kinds in fault_kinds(plan).values() for kind in kinds}


def with_harsher(kinds: Collection[str]) -> list[str]:
    """Return the kinds, and after them those that do the same and more."""
    return list(dict.fromkeys([*kinds, *(harsher for kind in kinds for harsher in HARSHER.get(kind, ()))]))


def without_kinds(plan: Plan, kinds: Collection[str]) -> Plan:
    """Return the plan without faults of these kinds.  A fault that has a milder form of another kind becomes that.

    So a power loss becomes a kill, which keeps any bug of a restart in sight.
    """
    kinds_of = fault_kinds(plan)
    faults = []
    for planned in plan.faults:
        if set(kinds_of[planned.id]).isdisjoint(kinds):
            faults.append(planned)
        elif (milder := _milder(planned, kinds)) is not None:
            faults.append(redescribed(milder, plan.roles))
    # The other faults may now hit nothing, and the run may miss a situation.  That must not make it unknown.
    optional = tuple(replace(planned, required=False) for planned in faults)
    return replace(plan, faults=optional, requires=())


def _milder(planned: PlannedFault, kinds: Collection[str]) -> PlannedFault | None:
    """Return the harshest form of the fault that is milder than it, and of none of the `kinds`."""
    if not isinstance(planned.fault, Kill):
        return None
    for disk in reversed(MILDER.get(planned.fault.disk, ("keep",))):
        kill = replace(planned.fault, disk=disk)
        if kind_named(kill.needs()[0]) not in kinds:
            return replace(planned, fault=kill)
    return None
