"""The *cover* of an accepted bug, and the edits of a plan by which a cover is found and applied.

An accepted bug is one that the team lives with (`knhk keep --accept`).  Its cover says which failures may count as that
bug: certain anomalies, under certain kinds of faults.  An example is "durability/lost-write under power loss or torn
write".  A lost write under a plain kill is then a new bug.

`find_cover` finds the cover when the bug is accepted, and `accepted` compares failed runs with it.  Both rerun plans
without some kinds of faults, which `without_kinds` and `with_only_kinds` remove.  A *kind* here is the name that the
user sees, such as "partition" or "power loss".
"""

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
    kind_named(capability)
    for capability in (
        "cut",
        "filter",
        "disconnect",
        "loss",
        "latency",
        "rate",
        "reorder",
        "late",
        "old-messages",
        "pause",
    )
)
"""The kinds of faults that lose or delay messages.  A node cannot tell which of them is at work."""
IMPLIED = {
    KILL.shown: (POWER_LOSS.shown, TORN_WRITE.shown),
    POWER_LOSS.shown: (TORN_WRITE.shown,),
    **{kind: LOST_OR_LATE for kind in LOST_OR_LATE if kind != kind_named("pause")},
}
"""Maps a kind of fault to the kinds that can do all that it does.  A bug under the key implies a bug under these.

For example, a bug that shows under a kill also shows under a power loss.  A pause has no entry, because it also stops
the node's timers, which no fault of a link does.
"""


class Cover(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The failures that may count as one accepted bug.  The bug's corpus file stores this."""

    symptoms: list[Symptom]
    """The anomalies that the bug causes, each with its cause if it has one, such as the place of a crash."""
    faults: list[list[str]]
    """The bug needs one kind of fault from each inner list.  With no list, it needs no fault.

    For example, [["partition", "pause"], ["kill"]] means a partition or a pause, together with a kill.
    """

    @property
    def kinds(self) -> set[str]:
        """All kinds in `faults`."""
        return {kind for alternatives in self.faults for kind in alternatives}

    def is_possible_in(self, plan: Plan) -> bool:
        """Return whether the plan has the faults that the bug needs."""
        kinds = fault_kinds_in(plan)
        return all(kinds.intersection(alternatives) for alternatives in self.faults)

    def describe(self) -> str:
        """Return a text such as "durability/lost-write under power loss or torn write"."""
        symptoms = _join_words(map(str, self.symptoms), "and")
        if not self.faults:
            return f"{symptoms} under any fault or none"
        faults = ", together with ".join(map(_describe_alternatives, self.faults))
        return f"{symptoms} under {faults}"

    def seems_to_cover_resets(self) -> bool:
        """Return whether the user should be told that connection resets are not covered.

        A reader may take "another fault that loses or delays messages" in the description to include them.
        """
        return any(set(kinds).issuperset(LOST_OR_LATE) and kind_named("reset") not in kinds for kinds in self.faults)


def _describe_alternatives(kinds: list[str]) -> str:
    """Return the kinds as "a, b or c".  The long list LOST_OR_LATE is abbreviated."""
    if set(kinds).issuperset(LOST_OR_LATE):
        others = [kind for kind in kinds if kind not in LOST_OR_LATE]
        kinds = [*others, "partition", "pause", "another fault that loses or delays messages"]
    return _join_words(kinds, "or")


def _join_words(words: Iterable[str], conjunction: str) -> str:
    *leading, last = list(words) or ["nothing"]
    return f"{', '.join(leading)} {conjunction} {last}" if leading else last


def kinds_per_fault(plan: Plan) -> list[tuple[str, ...]]:
    """Return a tuple of kinds for each fault of the plan, without duplicates.

    One fault may have several kinds: a slow and lossy link is ("latency", "loss").  A network that is poor during the
    whole run counts as one fault of the kind "loss".
    """
    of_network = [(LOSS,)] if poor_links(plan.cluster) else []
    return [kinds for kinds in dict.fromkeys([*fault_kinds(plan).values(), *of_network]) if kinds]


def fault_kinds_in(plan: Plan) -> set[str]:
    """Return all kinds in `kinds_per_fault`, as one set."""
    return {kind for kinds in kinds_per_fault(plan) for kind in kinds}


def with_implied(kinds: Collection[str]) -> list[str]:
    """Return the `kinds`, followed by the kinds that can do all that one of them does."""
    implied = [stronger for kind in kinds for stronger in IMPLIED.get(kind, ())]
    return list(dict.fromkeys([*kinds, *implied]))


def without_kinds(plan: Plan, kinds: Collection[str]) -> Plan:
    """Return the plan without faults of these kinds.

    A fault that has a milder form of another kind is replaced by that form.  For example, a power loss becomes a kill,
    so that the run can still show a bug in the restart.
    """
    if LOSS in kinds:
        plan = with_ordinary_network(plan)
    kinds_by_id = fault_kinds(plan)
    faults = []
    for planned in plan.faults:
        if set(kinds_by_id[planned.id]).isdisjoint(kinds):
            faults.append(planned)
        elif (milder := _milder_form(planned, kinds)) is not None:
            faults.append(redescribed(milder, plan.roles))
    # The remaining faults may now hit nothing, and the run may miss a required situation.  Require neither, so that
    # the verdict does not become unknown.
    optional_faults = tuple(replace(planned, required=False) for planned in faults)
    # A plan may have frames below the normal minimum only while a fault limits the frames of a link.
    has_tiny_frames = plan.cluster.frame_bytes_max < (FRAME_BYTES.ge or 0)
    if has_tiny_frames and not link_limit(optional_faults):
        plan = replace(plan, cluster=replace(plan.cluster, frame_bytes_max=FRAME_BYTES.ge))
    return replace(plan, faults=optional_faults, requires=())


def with_only_kinds(plan: Plan, kinds: Collection[str]) -> Plan:
    """Return the plan with only its faults of these kinds.  No other kind comes back as the milder form of a fault."""
    milder_forms = {KILL.shown, POWER_LOSS.shown}
    unwanted = (fault_kinds_in(plan) | milder_forms).difference(kinds)
    return without_kinds(plan, unwanted)


def _milder_form(planned: PlannedFault, excluded_kinds: Collection[str]) -> PlannedFault | None:
    """Return the harshest of the fault's milder forms whose kind is not excluded, or None.  Only kills have any."""
    if not isinstance(planned.fault, Kill):
        return None
    for disk in reversed(MILDER.get(planned.fault.disk, ("keep",))):
        kill = replace(planned.fault, disk=disk)
        if kind_named(kill.needs()[0]) not in excluded_kinds:
            return replace(planned, fault=kill)
    return None
