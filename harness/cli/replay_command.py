"""The command `replay`: runs a stored plan again, and says whether its failure is still there.

A replay never shrinks.  It is the command that a user repeats after each change, so it costs one run.  Further tries
follow only if that run passes with another build of the programs, or with another trace.
"""

from __future__ import annotations

import dataclasses
import json
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

import msgspec

from checkers.history import Header, HistoryError, read_header
from checkers.words import counted
from harness.backends.registry import has_virtual_time
from harness.cli.one_run import exit_code, is_of_probe, is_skipped, print_result, record_result, run_in_store
from harness.explain import probes
from harness.explain.render import failing_anomalies
from harness.explain.schedule import size, targets
from harness.fit.fit import RunTarget
from harness.pack.other_builds import OtherBuild, other_builds, other_images
from harness.pack.tries import Tries, conclusion, make_tries
from harness.plan.plan import Plan, encode_plan
from harness.project import find_project
from harness.run.execution import Result, store_outcome
from harness.run.programs.images import image_names, images_on
from harness.run.programs.record import programs_on
from harness.run.records.packed import read_packed
from harness.run.records.store import HISTORY, PLAN, RunDirectory, find, read_trace_hash, read_verdict, remove_run
from harness.run.records.versions import changes_since
from harness.run.target import (
    MAY_DIFFER,
    NOT_FIXED,
    is_replayable,
    may_have_other_trace,
    predates_corrections,
    read_replay,
    where_to,
)
from harness.search.known_bugs import corpus
from harness.search.known_bugs.corpus_entry import best_evidence, entry_from_run
from harness.search.known_bugs.retest import Retest, retest, try_nearby
from harness.shrink.smallest import SMALLEST, Smallest, found_lines, knhk, stored_smallest, unshrunk_lines
from harness.support.errors import EXIT_UNKNOWN, EXIT_VALID, BadInput
from harness.support.output import record, say

NOT_DETERMINISTIC = (
    "If none does, the class is not deterministic: take time from `now` and randomness from `config.random`, "
    "and sort a set before you send it or loop over it"
)


def replay(path: Path, *, backend: str | None, subject: Path | None, store: Path, verbose: bool = False) -> int:
    """Run a stored plan again.  Backend and subject are those of the stored run, unless the options name others."""
    if corpus.is_entry_file(path):
        return _replay_known_bug(path, backend=backend, subject=subject, store=store, verbose=verbose)
    plan, where, instead = read_replay(path, backend=backend, subject=subject)
    if instead is not None:
        say(instead)
    run = _behind_link(find(path, PLAN).parent)
    if may_have_other_trace(plan, where):
        say(MAY_DIFFER)
    if is_of_probe(run):
        say(probes.NOTE)
        store = probes.store_of_probes(store)  # anywhere else, the new run would count as a failure
    earlier: list[str] = []
    with suppress(BadInput):  # a plan can be replayed without its verdict
        earlier = failing_anomalies(read_verdict(run))
    if is_skipped(plan, where):
        return EXIT_UNKNOWN
    packed = read_packed(run)
    builds = _other_builds(run, plan, where)
    for build in builds:
        say(build.line())
    # A new failure runs twice, to see whether it repeats.  Here the stored run was the first of the two.
    outcome = run_in_store(plan, where, store, repeat=not earlier or instead is not None)

    more: dict[str, object] = {"other_builds": [build._asdict() for build in builds]} if builds else {}
    proof: list[str] = []
    is_other_trace = False
    if instead is None and outcome.trace_hash is not None and not _is_edited(run, plan):
        if packed is not None and packed.trace_hash is not None and not builds:
            is_other_trace = outcome.trace_hash != packed.trace_hash
            say(_other_trace(run, "packed") if is_other_trace else "the trace hash is that of the packed run")
        elif line := _about_stored_trace(run, outcome.trace_hash, where, has_other_builds=bool(builds)):
            say(line)
    if (builds or is_other_trace) and earlier and not failing_anomalies(outcome.verdict):
        say("the stored seed does not show the failure. That may be only its timing, so other seeds follow")
        before = Tries(packed.tries, packed.failed_tries) if packed is not None and packed.tries else None
        tries, outcome = _try_other_seeds(outcome, earlier, where, store, before)
        proof = conclusion(tries, before)
        more["tries"] = tries._asdict()
    near = None
    if earlier and not failing_anomalies(outcome.verdict):
        near = _try_nearby(run, outcome, where)
    if near is not None:
        more["nearby"] = {"tried": near.tried, "judged": near.judged}
        if near.state in ("shows", "fails otherwise") and near.run is not None:
            outcome = _stored_instead(near.run, outcome, store)
            proof = [near.describe_nearby() or "its own schedule passes now, but its smallest schedule fails"]
        elif near.tried:
            proof.append(near.describe_nearby())
    remarks = [*_comparison(earlier, outcome, where), *proof]
    shown = failing_anomalies(outcome.verdict)
    if not_fixed := [name for name in earlier if predates_corrections(plan, where) and name not in shown]:
        remarks += [f"{name} {NOT_FIXED}" for name in not_fixed]
        more["not_fixed"] = not_fixed
    print_result(outcome, verbose=verbose, remarks=remarks)
    smallest = None
    if not outcome.as_expected:
        smallest = _smallest_of(run, shown)
        is_smallest = run.name == SMALLEST or (packed is not None and packed.is_shrunk)
        say("", *_failure_lines(outcome, where, smallest, is_smallest=is_smallest))
    record_result(outcome, smallest, **more)
    if near is not None and near.tried and not near.judged and outcome.as_expected:
        return EXIT_UNKNOWN
    return exit_code(outcome)


def _try_nearby(run: Path, passed: Result, where: RunTarget) -> Retest | None:
    """Test a stored failure as a sweep does.  Return None if the one run that has `passed` says all."""
    header = _header_of(run)
    was_simulated = header is None or has_virtual_time(header.backend)
    if not (was_simulated and has_virtual_time(where.backend)):
        return None
    is_same_trace = passed.trace_hash is not None and passed.trace_hash == read_trace_hash(run)
    if is_same_trace or _is_edited(run, passed.plan):
        return None
    evidence = best_evidence(run)
    bug = entry_from_run(evidence, where.subject.file)
    if not bug.anomalies:  # its campaign expects them all
        return None
    return try_nearby(bug, passed, where) if evidence == run else retest(bug, where)


def _stored_instead(failed: Result, passed: Result, store: Path) -> Result:
    """Only the run that says the most stays in the store."""
    if passed.path is not None:
        remove_run(passed.path)
    return _stored(failed, store)


def _stored(run: Result, store: Path) -> Result:
    directory = RunDirectory.in_store(store, run.plan.campaign, run.plan.seed)
    store_outcome(run, directory)
    return dataclasses.replace(run, path=directory.path, unstored=directory.unstored)


def _replay_known_bug(path: Path, *, backend: str | None, subject: Path | None, store: Path, verbose: bool) -> int:
    """Test a file of the corpus as pytest does.  But an accepted bug fails here, too."""
    bug = corpus.read_entry(path)
    subject = subject or corpus.entry_target(bug, path, find_project()).subject.file
    where = where_to(backend or bug.backend, subject)
    result = retest(msgspec.structs.replace(bug, backend=where.backend), where)
    figures = {"known_bug": result.state, "nearby": {"tried": result.tried, "judged": result.judged}}
    headline = corpus.HEADLINES.get(result.state, "a known bug no longer shows")
    remarks = [f"{headline}: {bug.bug}", *result.obstacles, *filter(None, [result.describe_nearby()])]
    if result.run is None:
        if result.state == "gone":
            remarks += filter(None, [corpus.caveat(bug, where)])
        say(*remarks)
        record({"campaign": bug.plan.campaign, "seed": bug.plan.seed, **figures})
        return EXIT_VALID if result.state == "gone" else EXIT_UNKNOWN
    outcome = _stored(result.run, store)
    print_result(outcome, verbose=verbose, remarks=remarks)
    say("", *_failure_lines(outcome, where, None, is_smallest=result.nearby is None))
    record_result(outcome, None, **figures)
    return exit_code(outcome)


def _behind_link(run: Path) -> Path:
    """Return the run without a link such as `latest`, which will soon lead to the replay itself."""
    for link in (run, run.parent):
        if link.is_symlink():
            return link.parent / link.readlink() / run.relative_to(link)
    return run


def _is_edited(run: Path, plan: Plan) -> bool:
    """A reader who changes a step asks what this one plan does."""
    header = _header_of(run)
    now = json.loads(encode_plan(plan))
    return header is not None and any(header.plan.get(key) != now[key] for key in ("seed", "operations", "faults"))


def _other_builds(run: Path, plan: Plan, where: RunTarget) -> list[OtherBuild]:
    """Another backend may run other programs of the same build.  So of its programs, only images are compared."""
    header = _header_of(run)
    if header is None or not header.programs:
        return []
    if header.backend != where.backend:
        images = images_on(where.backend, image_names(where.subject, where.backend))
        return other_images(header.programs, list(images))
    return other_builds(header.programs, programs_on(where.backend, plan, where.subject))


def _header_of(run: Path) -> Header | None:
    with suppress(OSError, HistoryError):  # a plan can be replayed without its history
        return read_header(run / HISTORY)
    return None


def _try_other_seeds(
    first: Result, earlier: Sequence[str], where: RunTarget, store: Path, before: Tries | None
) -> tuple[Tries, Result]:
    """Return the count, and the run that says the most: one with the failure, or with another, or one that was judged.

    Only that run stays in the store.
    """

    def weight(outcome: Result) -> tuple[bool, bool, bool]:
        shown = failing_anomalies(outcome.verdict)
        return not set(earlier).isdisjoint(shown), bool(shown), outcome.verdict.validity != "unknown"

    telling = first

    def run(plan: Plan) -> Result:
        nonlocal telling
        outcome = run_in_store(plan, where, store, repeat=False)
        telling, other = sorted((telling, outcome), key=weight, reverse=True)
        if other.path is not None:
            remove_run(other.path)
        return outcome

    return make_tries(first.plan, earlier, run, before=before), telling


def _changes_since(run: Path) -> str:
    header = _header_of(run)
    return ", ".join(changes_since(header.versions)) if header is not None else ""


def _other_trace(run: Path, kind: str) -> str:
    return f"the trace hash is not that of the {kind} run: {_changes_since(run) or 'a file or a library differs'}"


def _about_stored_trace(run: Path, trace_hash: str, where: RunTarget, *, has_other_builds: bool) -> str | None:
    stored_hash, changes = read_trace_hash(run), _changes_since(run)
    if stored_hash is None:  # as for a valid run
        may_differ = changes and not where.subject.kind.in_python
        return f"the trace may differ from that of the stored run: {changes}" if may_differ else None
    if stored_hash == trace_hash or (has_other_builds and not changes):  # each other build has its own line
        return None
    line = _other_trace(run, "stored")
    if where.subject.simulated().kind.hosted and not changes:  # no second run has compared a class with itself
        line += f". {NOT_DETERMINISTIC}"
    return line


def _comparison(earlier: Sequence[str], outcome: Result, where: RunTarget) -> list[str]:
    """Say whether a replay has shown one of the `earlier` anomalies, and what it proves if it has not."""
    if not earlier or outcome.verdict.validity == "unknown":
        return []
    if not set(earlier).isdisjoint(failing_anomalies(outcome.verdict)):
        return ["the failure of the stored run was reproduced"]
    line = "the failure of the stored run was not reproduced"
    if not has_virtual_time(where.backend):
        line += ". That proves no fix, because real nodes differ from run to run: replay it several times, and sweep"
    return [line]


def _smallest_of(run: Path, anomalies: Sequence[str]) -> Smallest | None:
    """Return the smallest schedule that `run` has or is, if it shows one of `anomalies`."""
    found = stored_smallest(run.parent if run.name == SMALLEST else run)
    return found if found is not None and found.target in anomalies else None


def _failure_lines(outcome: Result, where: RunTarget, smallest: Smallest | None, *, is_smallest: bool) -> list[str]:
    """Return the schedule that ran with its anomaly, and the way to a smaller schedule."""
    allowed = outcome.plan.expect.allowed
    unexpected = [name for name in failing_anomalies(outcome.verdict) if name.partition("/")[2] not in allowed]
    if not unexpected:
        return unshrunk_lines(outcome.plan, outcome.path, where)
    target = smallest.target if smallest is not None else targets(unexpected, outcome.verdict)[0]
    _title, *schedule = found_lines(Smallest(target, outcome, runs=0, path=outcome.path))
    lines = [f"schedule that shows {target}:", *schedule]
    if smallest is None and not is_smallest and outcome.path is not None and is_replayable(outcome.path):
        lines.append(f"to find the steps that matter: {knhk('shrink', outcome.path)}")
    if smallest is not None and smallest.path is not None and not is_smallest:
        steps = counted(size(smallest.outcome.plan), "step")
        lines.append(f"its smallest schedule has {steps}: {knhk('replay', smallest.path)}")
    return lines
