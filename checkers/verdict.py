"""A verdict is valid, invalid or unknown, and has the events that show it.

Invalid is worse than unknown, and unknown is worse than valid.  A verdict is never better than its evidence: an event
that was not observed makes it unknown, and so does a checker that crashes.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from typing import Any, Literal, NamedTuple

import msgspec
from msgspec import UNSET, UnsetType

from checkers.traits import Traits

Validity = Literal["valid", "invalid", "unknown"]
Load = Literal["outside", "own"]
_SEVERITY: dict[Validity, int] = {"valid": 0, "unknown": 1, "invalid": 2}

ANOMALIES_A_NAME_MAX = 20


class Unknown(Exception):
    """A checker raises this if the history cannot decide its question.  The message says what is missing."""


class LimitReached(BaseException):
    """The caller of a checker raises this in it, at any place, when the time or the memory is used up.

    A checker that has found anomalies may catch it and return them.  It is no Exception, so no other handler takes it.
    """


STOPPED_EARLY = "a limit of time or memory stopped the check, so the history may have more anomalies"


class Anomaly(msgspec.Struct, frozen=True):
    """A violation.  `events` are the lines in history.jsonl that show it.  `data` is for programs."""

    name: str
    message: str
    events: list[int]
    data: dict[str, Any] = {}


DIRECTION = "direction"
"""In the data of an anomaly about a number.  A lost write and a doubled one differ only in this, and are two bugs."""


def direction_of(value: float, lowest: float) -> dict[str, str]:
    """Return the DIRECTION of a number that is outside of a range, which begins at `lowest`."""
    return {DIRECTION: "too low" if value < lowest else "too high"}


class Doubt(NamedTuple):
    """A reason for unknown: something was late while the machine had no idle CPU.  `load` says who filled it."""

    load: Load
    message: str

    def about(self, finding: str) -> Doubt:
        """This doubt, with the finding that it applies to."""
        return Doubt(self.load, f"{finding}; but {self.message}")


Topic = Literal["not-tested", "missing-answers", "one-key", "harness-failed", "too-little-evidence"]


class Remark(msgspec.Struct, frozen=True, omit_defaults=True):
    """What a note means to a program.  Notes are for people: code decides by a remark, and never reads a note's words.

    not-tested       the run did not test something: `actions` for a `reason`, a whole `checker`, or another thing
    missing-answers  too few operations were answered, so the clients' errors may explain the result
    one-key          the note is about one key of a history, and there may be one for each key
    harness-failed   the run broke off, and proves nothing about the subject
    too-little-evidence  any other reason for unknown that has a `remedy`

    `remedy` tells the user what to do about a reason for unknown, unless the note itself does.
    """

    topic: Topic
    note: str
    reason: str = ""
    actions: tuple[str, ...] = ()
    checker: str = ""
    remedy: str = ""


def not_tested(note: str, *, checker: str = "") -> Remark:
    return Remark("not-tested", note, checker=checker)


def actions_not_tested(reason: str, actions: Sequence[str]) -> Remark:
    return Remark("not-tested", f"{reason}, so not tested: {', '.join(actions)}", reason, tuple(actions))


def missing_answers(note: str, remedy: str = "") -> Remark:
    return Remark("missing-answers", note, remedy=remedy)


def with_remedy(note: str, remedy: str) -> Remark:
    return Remark("too-little-evidence", note, remedy=remedy)


def no_final_read(name: str, nodes: Sequence[int], action: str = "read") -> Remark:
    """The reason for unknown if `nodes` have not answered the last `action` on the object `name`."""
    return with_remedy(
        f"{name}: no final {action} of nodes {list(nodes)}",
        "read the log of each node that did not answer. If it only needs more time after the faults, raise deadline_s "
        "in the subject file. If followers serve no reads, raise knhk.Refused there",
    )


Note = str | Remark
Reason = str | Remark | Doubt
"""Why a result is unknown."""


def words_of(reason: Reason) -> str:
    if isinstance(reason, Remark):
        return reason.note
    return reason.message if isinstance(reason, Doubt) else reason


def remarks_among(reasons: Iterable[Reason]) -> list[Remark]:
    return [reason for reason in reasons if isinstance(reason, Remark)]


class CheckResult(msgspec.Struct, frozen=True):
    """The result of one checker.  `figures` are measurements.

    `notes` has the reasons for unknown first, and then other notes about the evidence.  `load` and `remarks` are as
    in Verdict.
    """

    checker: str
    validity: Validity
    anomalies: list[Anomaly] = []
    notes: list[str] = []
    figures: dict[str, Any] = {}
    load: Load | None = None
    remarks: list[Remark] = []
    traits: Traits | UnsetType = UNSET
    """Those of a user's checker.  They are stored, because a report must not import that checker."""


class Verdict(msgspec.Struct, frozen=True):
    """The results of all checkers of a run, and the worst validity among them.

    `notes` name the checks that were left out, actions that were never sent, and breaches of the node contract.
    `remarks` has those of them as data on which a program may act.

    `load` is set if the verdict is unknown because the machine had no idle CPU.  It is "outside" if load from
    outside the run is the only reason, so that another try may decide.  It is "own" if the run filled the machine.
    """

    validity: Validity
    results: list[CheckResult]
    notes: list[str] = []
    load: Load | None = None
    remarks: list[Remark] = []


def worst(validities: Iterable[Validity]) -> Validity:
    """The worst validity.  "unknown" if there is none, because nothing was checked."""
    return max(validities, key=_SEVERITY.__getitem__, default="unknown")


def joint_load(loads: Iterable[Load | None]) -> Load | None:
    """The load behind several reasons for unknown.  None stands for a reason that is not load."""
    found = set(loads)
    return "own" if "own" in found else "outside" if found == {"outside"} else None


def result(
    checker: str,
    anomalies: Iterable[Anomaly],
    *,
    unknown: Iterable[Reason] = (),
    notes: Iterable[Note] = (),
    figures: dict[str, Any] | None = None,
) -> CheckResult:
    """Make a result: invalid if there are anomalies, else unknown if there are reasons, else valid.

    At most ANOMALIES_A_NAME_MAX anomalies of each name are kept. figures["anomalies"] counts them all.
    """
    counted: Counter[str] = Counter()
    kept: list[Anomaly] = []
    for one in anomalies:
        counted[one.name] += 1
        if counted[one.name] <= ANOMALIES_A_NAME_MAX:
            kept.append(one)
    reasons = list(unknown)
    validity: Validity = "invalid" if kept else "unknown" if reasons else "valid"
    complete = dict(figures or {})
    if counted:
        complete["anomalies"] = dict(counted)
    all_notes = [*reasons, *notes]
    load = None if kept else joint_load(reason.load if isinstance(reason, Doubt) else None for reason in reasons)
    return CheckResult(checker, validity, kept, [*map(words_of, all_notes)], complete, load, remarks_among(all_notes))


def percentiles_ms(name: str, values_ns: list[int]) -> dict[str, float]:
    """The figures `<name>_p50_ms`, `<name>_p99_ms` and `<name>_max_ms` (nearest rank).

    They are in milliseconds, and `values_ns` in nanoseconds.  Empty if there are no values.
    """
    if not values_ns:
        return {}
    ordered = sorted(values_ns)
    last = len(ordered) - 1
    return {
        f"{name}_p50_ms": ordered[last // 2] / 1e6,
        f"{name}_p99_ms": ordered[min(last, -(-99 * len(ordered) // 100) - 1)] / 1e6,
        f"{name}_max_ms": ordered[last] / 1e6,
    }
