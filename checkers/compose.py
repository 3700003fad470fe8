"""Runs the checkers over a history and joins their results into one verdict.

The history is indexed once for all checkers.  If a checker raises an exception, its result is unknown, and the others
still run.  If `exposure` finds that a cut did not hold, all anomalies that depend on cuts become reasons for
unknown.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from pathlib import PurePath
from traceback import extract_tb
from typing import Any

import msgspec

from checkers.byzantine import acceptance, accountability, resources, selection
from checkers.checker import Checker, ObjectOptions, Options
from checkers.cost import footprint, leaks, ticks, traffic, work
from checkers.deadline import deadline_notes
from checkers.evidence.evidence import Evidence, Told
from checkers.evidence.interrupted_calls import interrupted_call_notes
from checkers.evidence.load import OWN_LOAD, lasted
from checkers.evidence.spans import Span
from checkers.exposure import exposure
from checkers.exposure.certificate_dates import certificate_notes
from checkers.exposure.disk_causes import disk_notes
from checkers.exposure.half_closes import half_close_notes
from checkers.exposure.ignored_keys import ignored_keys_notes
from checkers.exposure.spared_files import spared_files, spared_words
from checkers.history import FIRST_LINE, MORE_TIME, Complete, Header, History, ObjectEntry, gc_disabled
from checkers.linear import leases
from checkers.linear import runs as linearizable
from checkers.long_wait import with_late_and_stuck
from checkers.names import names_for
from checkers.partition import partition
from checkers.queue import jobs
from checkers.queue import runs as queue
from checkers.quorum import quorum
from checkers.service import (
    assertions,
    audit,
    availability,
    commands,
    crashes,
    failover,
    invariants,
    latency,
    membership,
    progress,
    read_only,
    recovery,
    telemetry,
)
from checkers.service.errors import error_notes
from checkers.surrogates import storable
from checkers.traits import Traits
from checkers.transactions import runs as transactions
from checkers.types import TYPES, type_named
from checkers.values import (
    bank,
    convergence,
    counter,
    decisions,
    durability,
    echo,
    last_writes,
    later_writes,
    log,
    owned_keys,
    register,
    sessions,
    set_full,
    unique_ids,
    visibility,
)
from checkers.verdict import (
    CheckResult,
    Doubt,
    Note,
    Reason,
    Remark,
    Verdict,
    actions_not_tested,
    joint_load,
    missing_answers,
    not_tested,
    remarks_among,
    result,
    with_remedy,
    words_of,
    worst,
)
from checkers.words import counted, named_files

_ALL = (
    decisions.CHECKER,
    crashes.CHECKER,
    invariants.CHECKER,
    assertions.CHECKER,
    commands.CHECKER,
    jobs.CHECKER,
    convergence.CHECKER,
    visibility.CHECKER,
    availability.CHECKER,
    latency.CHECKER,
    recovery.CHECKER,
    failover.CHECKER,
    exposure.CHECKER,
    progress.CHECKER,
    work.CHECKER,
    traffic.CHECKER,
    footprint.CHECKER,
    leaks.CHECKER,
    durability.CHECKER,
    set_full.CHECKER,
    counter.CHECKER,
    register.CHECKER,
    last_writes.CHECKER,
    later_writes.CHECKER,
    owned_keys.CHECKER,
    bank.CHECKER,
    linearizable.CHECKER,
    transactions.CHECKER,
    leases.CHECKER,
    queue.CHECKER,
    log.CHECKER,
    echo.CHECKER,
    unique_ids.CHECKER,
    sessions.CHECKER,
    membership.CHECKER,
    quorum.CHECKER,
    partition.CHECKER,
    read_only.CHECKER,
    acceptance.CHECKER,
    accountability.CHECKER,
    selection.CHECKER,
    resources.CHECKER,
    telemetry.CHECKER,
    ticks.CHECKER,
    audit.CHECKER,
)
CHECKERS: dict[str, Checker] = {one.name: one for one in _ALL}
"""The checkers by the names that campaigns use, in the order of the report."""

BREACHES_SHOWN = 5
HARNESS_FAILED = "the harness failed, not the subject: "
CANNOT_FOLLOW = "the backend cannot run this program: "
FOR_NO_ANSWER = "check the address and the port that the clients use; `knhk check-subject` tries each action alone"


@gc_disabled()
def check(history: History, *, names: Sequence[str] | None = None, custom: Mapping[str, Checker] = {}) -> Verdict:
    """Judge a whole history with the checkers of its header, or with those in `names`.

    `custom` has the users' checkers, by "module:name".  One that the header names and `custom` lacks is unknown.
    Raises ValueError, one line, for an unknown checker or option, and for a checker that is listed twice.
    """
    asked = _asked(history.header, names, custom)
    evidence = Evidence(history)
    if names is None:
        for checker in _ALL:
            if any(evidence.told(*checker.on_events)):
                asked.setdefault(checker.name, checker.options())
    if failures := [_why_broken(event.data) for event in evidence.told("harness-failed")]:
        return Verdict("unknown", [result("run", [], unknown=failures)])
    if any(evidence.told(crashes.START_FAILED)):  # the load never began, so other checkers would only miss evidence
        found = _result(crashes.CHECKER, evidence, crashes.CHECKER.options())
        return names_for(history).in_verdict(Verdict(found.validity, [found], ignored_keys_notes(history.header)))
    results = _results(history, evidence, asked, custom)

    def judge_again(later: History, name: str) -> CheckResult:
        return _results(later, Evidence(later), {name: asked[name]}, custom)[0]

    results, wait_notes = with_late_and_stuck(history, evidence, results, judge_again)
    problems = _problems(evidence, results)
    notes = _left_out(evidence)
    if own_load := _own_load(evidence):
        if history.header.plan.get("may_fill_machine"):
            notes.append(f"{OWN_LOAD}, as its closed load may; a node that spins would not be noticed")
        elif any(found.anomalies for found in results):
            notes.append(own_load.message)
        else:
            problems.append(own_load)
    if more_time := len(list(evidence.told(MORE_TIME))):
        notes.append(f"other programs filled the machine, so the nodes got {counted(more_time, 'more deadline')}")
    if problems:
        results.append(result("run", [], unknown=problems))
    notes = [*(wait_notes or deadline_notes(evidence, results)), *error_notes(evidence, results), *notes]
    notes += [*_never_sent(evidence), *_without_checker(evidence), *_told_breaches(evidence)]
    validity = worst(found.validity for found in results)
    if validity == "invalid" and (refusals := [*map(_why_refused, evidence.told("write-refused"))]):
        return Verdict("unknown", [result("run", [], unknown=refusals)])  # on a real machine, the write would succeed
    if validity == "invalid":
        notes = [*disk_notes(evidence, results), *interrupted_call_notes(evidence), *notes]
    if validity != "valid":
        notes = [*certificate_notes(evidence), *notes]
    notes = [*half_close_notes(evidence), *notes]
    load = None
    if validity == "unknown":
        load = joint_load(found.load for found in results if found.validity == "unknown")
    verdict = Verdict(validity, results, [*map(words_of, notes)], load, remarks_among(notes))
    return storable(names_for(history).in_verdict(verdict))  # a user's checker may say anything


def traits_of(name: str, verdict: Verdict | None = None) -> Traits:
    """What the checker `name` says about its anomalies.  A user's checker says it in its result in `verdict`."""
    if name in CHECKERS:
        return CHECKERS[name].traits
    for found in verdict.results if verdict else ():
        if found.checker == name and found.traits:
            return found.traits
    return Traits()


def _asked(header: Header, names: Sequence[str] | None, custom: Mapping[str, Checker]) -> dict[str, Options]:
    """Return the checkers in `names`, or else those of the header, with their options.  Raises ValueError."""
    written = {entry.name: entry.options for entry in header.checks}
    if len(written) < len(header.checks):
        raise ValueError("a checker is listed twice: " + ", ".join(entry.name for entry in header.checks))
    if names is None:
        names = list(written)
    return {name: read_options(name, written.get(name, {}), header.objects, custom) for name in names}


def _why_broken(data: Mapping[str, Any]) -> Reason:
    if data.get("cannot_follow"):
        return f"{CANNOT_FOLLOW}{data.get('error')}"
    return Remark("harness-failed", f"{HARNESS_FAILED}{data.get('error')}")


def _why_refused(refusal: Told) -> Reason:
    files = named_files(refusal.data)
    note = f"the run failed after the simulator had kept node {refusal.node} from writing outside its disk: {files}"
    return with_remedy(note, exposure.FOR_FILES_OUTSIDE)


def _results(
    history: History, evidence: Evidence, asked: dict[str, Options], custom: Mapping[str, Checker]
) -> list[CheckResult]:
    results = []
    for name, options in asked.items():
        its_evidence = _copied(history, name) if name in custom else evidence
        results.append(_result(_named(name, custom), its_evidence, options))
    if evidence.forgets_from is not None:
        kept = History(history.header, history.events[: evidence.forgets_from - FIRST_LINE])
        results = [
            _before_restarts(found, _named(name, custom), kept, options)
            for found, (name, options) in zip(results, asked.items(), strict=True)
        ]
    if any(found.figures.get("bypassed") for found in results):
        return [_without_cuts(found) for found in results]
    if loads := [Doubt(**found.figures["unproven_cut"]) for found in results if "unproven_cut" in found.figures]:
        return [_without_cuts(found, loads[0]) for found in results]
    return results


def _left_out(evidence: Evidence) -> list[Note]:
    """Return a note for each checker, fault and compose key that the run had to do without."""
    left_out = sorted(evidence.header.left_out.items())
    checkers = [not_tested(f"the checker {name} was left out: {why}", checker=name) for name, why in left_out]
    faults = {str(event.evidence["skipped"]) for _, event in evidence.faults if "skipped" in event.evidence}
    notes: list[Note] = [*checkers, *sorted(faults)]
    if spared := spared_files(evidence):
        notes.append(not_tested(spared_words(spared)))
    notes += map(not_tested, ignored_keys_notes(evidence.header))
    return notes


def read_options(
    name: str, told: dict[str, Any], objects: Collection[ObjectEntry], custom: Mapping[str, Checker] = {}
) -> Options:
    """The options of the checker `name`, for a run with these objects.

    Raises ValueError, one line, if the checker or an option is unknown, if an option has a wrong value, or if `objects`
    names an object that the checker does not judge.
    """
    checker = _named(name, custom)
    if name not in CHECKERS and name not in custom:
        return Options()
    try:
        options = msgspec.convert(told, checker.options)
    except msgspec.ValidationError as error:
        what, _, where = str(error).partition(" - at `$.")
        raise ValueError(f"checker {name}: {where.rstrip('`')}{': ' if where else ''}{what}") from None
    judged = [one.name for one in objects if name in type_named(one.type).judged_by]
    for one in options.objects or () if isinstance(options, ObjectOptions) else ():
        if one not in judged:
            raise ValueError(f'checker {name}: objects: it judges {", ".join(judged) or "none"}, and not "{one}"')
    return options


def _copied(history: History, checker: str) -> Evidence:
    """Evidence for one checker of a user.  What it changes there reaches neither the store nor other checkers."""
    return Evidence(msgspec.json.decode(msgspec.json.encode(history), type=History), workload=checker)


def _named(name: str, custom: Mapping[str, Checker]) -> Checker:
    if name in CHECKERS:
        return CHECKERS[name]
    if ":" not in name:
        raise ValueError(f'unknown checker "{name}"; one of {", ".join(sorted(CHECKERS))}, or "module:name"')
    why = "was not imported, because that runs its code; allow it by --import, or by `modules` in [tool.knhk]"
    return custom.get(name) or Checker(name, lambda evidence, options: result(name, [], unknown=[why]))


def _result(checker: Checker, evidence: Evidence, options: Options) -> CheckResult:
    try:
        found = checker.check(evidence, options)
        if checker.name not in CHECKERS:
            return msgspec.structs.replace(found, checker=checker.name, traits=checker.traits)
        strange = {one.name for one in found.anomalies}.difference(checker.anomalies)
        assert not strange, f"anomalies that it does not declare: {', '.join(sorted(strange))}"
        return found
    except Exception as error:
        frame = extract_tb(error.__traceback__)[-1]
        place = "" if checker.name in CHECKERS else f" ({PurePath(frame.filename).name}:{frame.lineno})"
        return CheckResult(checker.name, "unknown", notes=[f"crashed: {type(error).__name__}: {error}{place}"])


def _before_restarts(found: CheckResult, checker: Checker, kept: History, options: Options) -> CheckResult:
    """The result for a subject that is not durable.  `kept` is the history until its first restart."""
    if not (checker.needs_all_data and found.anomalies):
        return found
    earlier = _result(checker, Evidence(kept, workload=checker.name), options)
    if earlier.anomalies:
        return earlier
    names = ", ".join(dict.fromkeys(anomaly.name for anomaly in found.anomalies))
    excuse = f"excused: {names} after a restart, because the subject is not durable"
    figures = {name: figure for name, figure in found.figures.items() if name != "anomalies"}
    if not any(isinstance(event, Complete) and event.outcome == "ok" for event in kept.events):
        return result(found.checker, [], unknown=[f"{excuse}; and nothing succeeded before it"], figures=figures)
    return result(found.checker, [], notes=[not_tested(excuse, checker=found.checker)], figures=figures)


def _without_cuts(found: CheckResult, busy: Doubt | None = None) -> CheckResult:
    """The result for a run in which a cut did not hold, or has no proof because the machine was `busy`.

    Anomalies that depend on cuts become reasons for unknown.
    """
    rest_on_cuts = _named(found.checker, {}).rest_on_cuts
    resting = [one.message for one in found.anomalies if one.name in rest_on_cuts]
    if not resting:
        return found
    left = [one for one in found.anomalies if one.name not in rest_on_cuts]
    why = f"the partition has no proof, and {busy.message}" if busy else "the partition did not hold"
    unknown = [f"{said}; but {why}" for said in resting]
    counts = {name: count for name, count in found.figures["anomalies"].items() if name not in rest_on_cuts}
    figures = {**found.figures, "anomalies": counts}
    load = busy.load if busy and not left else None
    return msgspec.structs.replace(
        found,
        validity="invalid" if left else "unknown",
        anomalies=left,
        notes=[*unknown, *found.notes],
        figures=figures,
        load=load,
    )


def _problems(evidence: Evidence, results: list[CheckResult]) -> list[Reason]:
    """The reasons why the whole run is unknown."""
    problems: list[Reason] = []
    if evidence.begun("done") is None:
        problems.append('the run did not reach its end: no event of phase "done"')
    if not any(one.ok for one in evidence.operations):
        problems.append(missing_answers("no operation was answered, so nothing was tested", FOR_NO_ANSWER))
    if not any(
        ":" in name
        for name in (*(found.checker for found in results), *(entry.name for entry in evidence.header.checks))
    ):
        strange = [entry for entry in evidence.header.objects if entry.type not in TYPES and not entry.workload]
        problems += [f'{entry.name}: no checker knows the type "{entry.type}"' for entry in strange]
    if not results:
        problems.append("no checker was asked")
    return problems


def _own_load(evidence: Evidence) -> Doubt | None:
    """A reason for unknown if the run filled the machine for at least half of its time."""
    own = lasted((time for time in evidence.starved if time.own), Span(0, evidence.end))
    if not own or own * 2 < evidence.end:
        return None
    advice = "the subject spins, or this campaign needs more CPUs"
    return Doubt("own", f"{OWN_LOAD} for {own / 1e6:.0f} of {evidence.end / 1e6:.0f} ms: {advice}")


def _never_sent(evidence: Evidence) -> list[Remark]:
    """A note for each type of the run with actions that no client sent to any object of this type."""
    sent: dict[str, set[str]] = {}
    for entry in evidence.header.objects:
        for operations in evidence.on(entry.name):
            sent.setdefault(entry.type, set()).update(operation.invoke.action for operation in operations)
    missing = {name: [action for action in type_named(name).writes if action not in sent[name]] for name in sent}
    notes = [actions_not_tested(f"{name}: never sent", actions) for name, actions in missing.items() if actions]
    if absent := evidence.header.plan.get("absent_actions"):
        notes.append(actions_not_tested("the subject has no such action", absent))
    return notes


def _without_checker(evidence: Evidence) -> list[Remark]:
    """A note for each workload of a user whose results no checker judges."""
    header = evidence.header
    if any(":" in entry.name or entry.name in (linearizable.CHECKER.name, leases.NAME) for entry in header.checks):
        return []
    workloads = {entry.workload for entry in header.objects if entry.type not in TYPES and not entry.checker}
    workloads.difference_update(entry.name for entry in header.checks)  # a bundled checker of the same name
    of_users = [name for name in sorted(workloads) if ":" in name]
    return [not_tested(f"{name} has no checker, so its results were not judged") for name in of_users]


def _told_breaches(evidence: Evidence) -> list[str]:
    """Notes about answers that broke the node contract.  Such answers are often the reason why evidence is missing."""
    breaches: dict[str, set[int]] = {}
    for one in evidence.told("broke-contract"):
        breaches.setdefault(str(one.data.get("error")), set()).add(one.node)
    told = [f"nodes {sorted(nodes)} broke the contract: {what}" for what, nodes in breaches.items()]
    more = len(told) - BREACHES_SHOWN
    return told[:BREACHES_SHOWN] + ([f"and in {more} other ways"] if more > 0 else [])
