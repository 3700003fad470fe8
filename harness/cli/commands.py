"""The commands that make one run, and those that read stored runs.  Each function returns the exit code."""

from __future__ import annotations

import os
from collections import Counter
from collections.abc import Sequence
from pathlib import Path

from checkers.history import FIRST_LINE, History
from checkers.verdict import Verdict
from checkers.words import counted
from harness.backends.registry import has_virtual_time
from harness.cli.one_run import (
    exit_code,
    is_of_probe,
    is_skipped,
    pack_lines,
    print_result,
    print_verdict,
    record_result,
    run_in_store,
)
from harness.explain import probes
from harness.explain.maelstrom_words import words_of_run
from harness.explain.render import failing_anomalies
from harness.explain.schedule import size
from harness.explain.summary import run_record
from harness.fit.fit import RunTarget, plan_for
from harness.fit.runnable.obstacles import plan_obstacles, would_run_if_fitted
from harness.outcome.evidence import broken_claims, facts_of_plan
from harness.outcome.needed_claims import give_up_lines
from harness.plan.campaign import read_campaign
from harness.plan.plan import Plan
from harness.plan.stored_plan import read_plan
from harness.project import find_project
from harness.run.execution import Result, execute, meets
from harness.run.records.packed import PAGE, read_packed
from harness.run.records.store import (
    COUNTED,
    HISTORY,
    PLAN,
    VERDICT,
    find,
    is_store,
    passed_since,
    presented_failure,
    read_messages,
    read_verdict,
)
from harness.run.target import read_replay
from harness.search.recheck import Imports, expected, judge, judge_all, stored_history
from harness.shrink.smallest import (
    AT_ONCE_S,
    SMALLEST,
    UNFINISHED,
    Smallest,
    find_smallest,
    found_lines,
    how_often,
    knhk,
    knhk_program,
    replay_lines,
    search_and_measure,
    stored_smallest,
    unshrunk_lines,
    where_messages_are,
)
from harness.subjects.claims import claims_of
from harness.support.errors import EXIT_INVALID, EXIT_UNKNOWN, EXIT_VALID, BadInput, require
from harness.support.output import json_output, record, say


def run(path: Path, *, seed: int, where: RunTarget, store: Path, verbose: bool = False) -> int:
    """Run a campaign, store the run, and print the verdict."""
    path = find_project().campaign_file(path)
    campaign = read_campaign(path)
    plan = plan_for(campaign, seed, where, source=path.name)
    if is_skipped(plan, where):
        if would_run_if_fitted(campaign, where, seed=seed, source=path.name):
            say(f"to have it adapted to {where.subject.name}, give {path.name} a table [fit] with enabled = true")
        return EXIT_UNKNOWN
    outcome = run_in_store(plan, where, store)
    print_result(outcome, verbose=verbose)
    found = None if outcome.as_expected else _explain_failure(outcome, where)
    if campaign.is_bundled and not outcome.as_expected:
        facts = facts_of_plan(plan, simulated=has_virtual_time(where.backend))
        broken = broken_claims(claims_of(where.subject), outcome, facts)
        for line in give_up_lines(where.subject, broken, found.outcome.plan if found else None):
            say(line)
    record_result(outcome, found)
    return exit_code(outcome)


def _explain_failure(outcome: Result, where: RunTarget) -> Smallest | None:
    say("")
    anomalies = failing_anomalies(outcome.verdict)
    found = find_smallest(outcome.plan, anomalies, where=where, beside=outcome.path, budget_s=AT_ONCE_S)
    say(*(found_lines(found) if found else unshrunk_lines(outcome.plan, outcome.path, where)))
    return found


def shrink(path: Path, *, budget_s: float, longest_s: float | None = 0.0, as_json: bool = False) -> int:
    """Search for the smallest schedule that shows what a stored run has found, and print it.

    `find_smallest` explains the limits.  They count work, unless `longest_s` is given.  Return 2 if there is no such
    schedule.  With `as_json`, print the schedule's size instead, and always return 0.  Of a store, take the run that
    `show` explains.
    """
    with json_output(as_json):
        path = run_to_explain(path)
    counts_work = longest_s is None
    plan, where, _ = read_replay(path, backend=None, subject=None)
    stored = find(path, VERDICT)
    if stored.parent.is_symlink():  # the next run moves `latest`, and the printed commands must outlast that
        stored = stored.parent.parent / stored.parent.readlink() / stored.name
    anomalies = failing_anomalies(read_verdict(stored))
    if not anomalies:
        raise BadInput(str(stored), "", "this run has found no anomaly")
    if as_json:
        found = search_and_measure(
            plan,
            anomalies,
            where=where,
            beside=stored.parent,
            budget_s=budget_s,
            longest_s=longest_s,
            counts_work=counts_work,
        )
        with json_output():
            record(found)
        return EXIT_VALID
    if is_of_probe(stored.parent):
        say(probes.NOTE)
    earlier = stored_smallest(stored.parent)
    if _passes_now(earlier.outcome.plan if earlier else plan, anomalies, where):
        say("the run does not fail any more. The search for a similar one that fails goes on; Ctrl-C ends it")
    small = find_smallest(
        plan,
        anomalies,
        where=where,
        beside=stored.parent,
        budget_s=budget_s,
        longest_s=longest_s,
        on_servers=True,
        counts_work=counts_work,
    )
    if small:
        say(*found_lines(small))
        return EXIT_VALID
    say(*_why_not_shrunk(plan, anomalies, where))
    if earlier:
        steps = counted(size(earlier.outcome.plan), "step")
        say(f"the schedule of an earlier search stays, with {steps}: {knhk('show', stored.parent)}")
    return EXIT_UNKNOWN


def _passes_now(plan: Plan, anomalies: Sequence[str], where: RunTarget) -> bool:
    """Only an unmodified program is so slow that the user would wait long for a search that finds nothing."""
    if not (has_virtual_time(where.backend) and where.subject.kind.unmodified):
        return False
    if plan_obstacles(plan, where.backend, where.subject):
        return False
    outcome = execute(plan, backend=where.backend, subject=where.subject, repeat=False)
    return set(anomalies).isdisjoint(failing_anomalies(outcome.verdict))


def _why_not_shrunk(plan: Plan, anomalies: Sequence[str], where: RunTarget) -> list[str]:
    if all(name.partition("/")[2] in plan.expect.allowed for name in anomalies):
        return ["nothing to shrink: the campaign expects each anomaly of this run"]
    if has_virtual_time(where.backend):
        return ["the failure no longer occurs; did the program change?"]
    if where.subject.kind.unmodified:
        return [
            "the failure no longer occurs in the runs of this search; did the program change?",
            "on real nodes that proves no fix: a race may need more tries, and a longer --for allows them",
        ]
    return [
        "no smallest schedule: the simulator cannot run this, or it does not show it there",
        how_often(plan, anomalies, where),
    ]


def check(
    path: Path, *, names: Sequence[str], all_figures: bool, imports: Imports = "project", verbose: bool = False
) -> int:
    """Judge a stored history again with the current checkers, or all histories below a directory."""
    if path.is_dir() and not (path / HISTORY).is_file():
        return _check_all(path, names, imports, verbose)
    file = find(path, HISTORY)
    history, verdict = _judged(file, names, imports)
    if is_of_probe(file.parent):
        say(probes.NOTE)
    print_verdict(history, verdict, verbose=verbose, all_figures=all_figures)
    as_expected = verdict.validity == "valid" if names else meets(expected(history), verdict)
    record({**run_record(history, verdict), "as_expected": as_expected, "run": path})
    if names:  # the expected verdict is that of all checkers together
        return {"valid": EXIT_VALID, "invalid": EXIT_INVALID, "unknown": EXIT_UNKNOWN}[verdict.validity]
    expect = expected(history)
    if as_expected:
        say("as expected")
        return EXIT_VALID
    say(f"expected {expect.validity}{': ' if expect.anomalies else ''}{', '.join(expect.anomalies)}")
    return EXIT_UNKNOWN if verdict.validity == "unknown" else EXIT_INVALID


def _judged(path: Path, names: Sequence[str] = (), imports: Imports = "none") -> tuple[History, Verdict]:
    history, verdict = judge(path, names, imports=imports)
    if history.torn is not None:
        say(f"note: {history.torn}")
    return history, verdict


def _check_all(store: Path, names: Sequence[str], imports: Imports, verbose: bool) -> int:
    """Judge all histories below `store`.  Print those with an unexpected verdict, or with another one than before."""
    counts = Counter[str]()
    left_out = 0
    for one in judge_all(store, names, jobs=os.cpu_count() or 1, imports=imports):
        if probes.is_probe(one.run):
            left_out += 1
            continue
        counts["as expected" if one.as_expected else one.validity] += 1
        record(one._asdict())
        if verbose or not one.as_expected or one.before not in (None, one.validity):
            say(one.line())
    if not counts:
        raise BadInput(str(store), "", "has only probes of check-subject; name the directory of a run")
    if left_out:
        say(f"left out: {counted(left_out, 'run')} with probes of check-subject, which break claims on purpose")
    say(", ".join([f"{counts.total()} histories", *(f"{count} {what}" for what, count in sorted(counts.items()))]))
    return EXIT_INVALID if counts["invalid"] + counts["valid"] else EXIT_UNKNOWN if counts["unknown"] else EXIT_VALID


def show(path: Path, *, event: int | None) -> int:
    """Explain what a run has found, by its smallest schedule if `path` is a directory that has one.

    Of a store, explain the failure that the last sweep has printed, or a newer one.  With `event`, show the event in
    this line.
    """
    from harness.explain.show import event_lines, explanation

    path = run_to_explain(path)
    whole = find(path, HISTORY)
    if event is not None:
        history = stored_history(whole)
        say(*event_lines(history, event))
        record(history.events[event - FIRST_LINE])
        return EXIT_VALID
    small = path / SMALLEST / HISTORY
    shown = small if small.is_file() else whole
    history, verdict = _judged(shown)
    if shown == small and not failing_anomalies(verdict):  # today's checkers may pass it
        shown = whole
        history, verdict = _judged(shown)
    header = history.header
    record({**run_record(history, verdict), "run": shown.parent})
    say(f"{header.campaign} seed {header.seed}: {verdict.validity}")
    if is_of_probe(shown.parent):
        say(probes.NOTE)
    try:
        messages = read_messages(shown.parent)
    except BadInput as error:  # the verdict does not depend on this file
        messages = None
        say(f"note: {error}")
    is_smallest = shown.parent.name == SMALLEST and not shown.with_name(UNFINISHED).exists()
    packed = read_packed(shown.parent)
    is_smallest = is_smallest or (packed is not None and packed.is_shrunk)
    say(f"the claim under test: {header.plan.get('shows', '-')}", "")
    say(*explanation(history, verdict, messages=messages, is_smallest=is_smallest), "")
    if packed is not None:
        say(f"the page of this run: {shown.with_name(PAGE)}")
    elif lines := where_messages_are(shown.parent, messages, is_maelstrom=words_of_run(header) is not None):
        say(*lines)
    say(f"one event in full, by its line: {knhk('show', shown.parent)} --event LINE")
    for line in pack_lines(whole.parent, verdict):
        say(line)
    say(*replay_lines(shown.parent))
    if shown != whole:
        say(f"the whole run: {knhk('show', whole)}")
    return EXIT_VALID


def run_to_explain(path: Path) -> Path:
    """Return `path`, or if it is a store, its failure that the last sweep has printed, or a newer one."""
    is_store = path.is_dir() and not any((path / name).is_file() for name in (HISTORY, PLAN))
    if is_store or (not path.exists() and path == find_project().store):
        return _failure_to_show(path)
    return path


def _failure_to_show(store: Path) -> Path:
    from harness.report.stored import newest_failure

    if not any(store.rglob(PLAN)) and not any(store.rglob(COUNTED)):
        raise BadInput(str(store), "", f"has no runs yet; `{knhk_program()} sweep --for 1m` makes some")
    newest = newest_failure(store)
    if presented := presented_failure(store, newest=newest):
        say(f"the failure that the last sweep printed: {presented}")
        return presented
    if passed_since(store, newest):
        say(f"the last sweep found no failure. This is an older one: {newest}")
    else:
        say(f"the newest failure: {newest}")
    return newest


def keep(path: Path, bug: str, *, accept: str | None = None) -> int:
    """Add the smallest schedule of a run to the corpus, with one sentence about its bug.

    `accept` is the reason to accept the bug.  With it, `path` may also be a file of the corpus.
    """
    from harness.report.stored import run_to_keep
    from harness.search.known_bugs import corpus

    require(accept is None or bool(accept.strip()), "--accept", "", "is empty: say why the bug is accepted")
    if accept and corpus.is_entry_file(path):
        corpus.accept(path, accept, bug)
        say(f"accepted: {path}", *_cover_lines(path))
        return EXIT_VALID
    run = run_to_keep(path)
    if is_of_probe(run) and probes.fails_on_purpose(read_plan(run / PLAN), read_verdict(run)):
        problem = "is a probe of check-subject that wipes all disks on purpose, so its lost data is no bug to keep"
        raise BadInput(str(run), "", problem)
    file = corpus.keep(run, bug, accept or "")
    say(f"kept: {file}")
    if run != path and (presented := presented_failure(path, newest=run)) and presented.resolve() != run.resolve():
        say(f"that is the newest failure. To keep the one that the last sweep printed: {knhk('keep', presented)}")
    if accept:
        say(f"accepted: {file}", *_cover_lines(file))
    for line in corpus.measure(file):
        say(line)
    return EXIT_VALID


def _cover_lines(file: Path) -> list[str]:
    from harness.search.known_bugs.corpus_entry import read_entry

    entry = read_entry(file)
    lines = [f"it covers {entry.cover.describe()}"]
    if entry.cover.seems_to_cover_resets():
        lines.append("resets are not among these; if a reset causes the same failure, accept that run, too")
    if entry.covers is None:
        lines.append("its schedule did not show the bug just now, so these are only the faults of that schedule")
    return lines


def report(store: Path) -> int:
    """Write the report of a store, and print the path of its first page."""
    from harness.report.join import find_stores
    from harness.report.write import write_report

    if store.is_dir() and not is_store(store):
        below = [folder for folder in find_stores([store]).folders if not folder.is_relative_to(store / "nights")]
        only_joined = below == [store / "joined"]
        advice = (
            f"`{knhk('report', below[0])}` shows it" if only_joined else f"`{knhk('join', store)}` gives their report"
        )
        require(
            not below, str(store), "", f"has no runs of its own, but {counted(len(below), 'store')} below it; {advice}"
        )
    say(f"report: {write_report(store)}")
    return EXIT_VALID


def serve(store: Path, *, address: str, port: int) -> int:
    """Serve the report of a store until the command is interrupted."""
    from harness.report.serve import serve

    serve(store, address, port)
    return EXIT_VALID
