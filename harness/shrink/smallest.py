"""The smallest schedule that shows what a run has found: searched, kept beside the run, and put into words.

A failure on real nodes is searched in the simulator, if it shows there, or else on real nodes, if the caller asks for
that.  The search ends when nothing can be left out, when its time is over, or when it is interrupted.

A run is kept as the smallest only if its own verdict has the anomaly.  It replaces the result of an earlier search only
if it is complete and no larger.
"""

from __future__ import annotations

import dataclasses
import time
from collections.abc import Iterable, Iterator, Sequence
from contextlib import closing, suppress
from math import inf
from pathlib import Path
from shlex import quote
from typing import NamedTuple

import msgspec

from checkers.exposure.disk_causes import disk_notes
from checkers.history import HistoryError, read_history
from checkers.verdict import Anomaly, Verdict
from checkers.words import clip, counted
from harness.backends.containers.compose.program import build_for
from harness.backends.registry import has_virtual_time, obstacle_unless_named
from harness.backends.simulator.forked.proxy import processor_time
from harness.backends.simulator.messages import Messages
from harness.explain.event_words import EventWords
from harness.explain.hints import hint_lines
from harness.explain.job_trail import followed_job, trail_lines, trail_of
from harness.explain.leaders import without_questions
from harness.explain.maelstrom_words import anomaly_text, are_all_shown, has_losses, words_of_workload
from harness.explain.program_log import relevant_lines
from harness.explain.render import failing_anomalies
from harness.explain.schedule import EVENTS_SHOWN, final_lines, schedule_lines, size, targets
from harness.explain.summary import summary_lines
from harness.fit.fit import SIMULATOR, RunTarget
from harness.fit.runnable.obstacles import plan_obstacles
from harness.plan.bundled import bundled
from harness.plan.plan import Plan
from harness.plan.stored_plan import read_plan
from harness.project import find_project
from harness.run.execution import Result, execute, store_outcome
from harness.run.records.log import read_log
from harness.run.records.packed import read_packed
from harness.run.records.store import HISTORY, MESSAGES, PLAN, RunDirectory, messages_if_readable, read_verdict
from harness.run.target import is_replayable
from harness.shrink.bookmark import UNFINISHED as UNFINISHED
from harness.shrink.bookmark import Bookmark, read_bookmark, write_bookmark
from harness.shrink.budget import Budget
from harness.shrink.draft import SMALLEST as SMALLEST
from harness.shrink.draft import draft_beside, publish
from harness.shrink.order import Simplicity, simplicity
from harness.shrink.real_shrink import RealShrinker
from harness.shrink.shrink import BUDGET_S, Shrinker
from harness.shrink.smaller_script import has_scenes
from harness.shrink.target import leading_anomaly
from harness.support.errors import BadInput
from harness.support.places import in_checkout
from harness.support.progress import share_of
from harness.workers.room import processors

REPEAT = "repeat it: "
TRAIL_ROWS = 20
MESSAGE_SHOWN = 600
REPEATS = 3
AT_ONCE_S = 10.0
"""The work seconds for the search in commands other than `shrink`."""
SLOW_RUNS_FACTOR = 6
"""If runs are slow, a search whose time the user has not named may take so many times as long."""


class Smallest(NamedTuple):
    """A run of the smallest plan that shows the anomaly `target`, and how many `runs` the search took.

    `path` is the directory where this run is stored, if it is stored.  `finished` is false if the search stopped early.
    If an earlier search found this run, `passed_over` is the size of the new search's result, which was no better.
    """

    target: str
    outcome: Result
    runs: int
    path: Path | None
    finished: bool = True
    passed_over: int | None = None
    workers_s: float = 0.0
    """The processor time that the search has used in other processes."""


class Found(msgspec.Struct, frozen=True):
    """The size of the smallest schedule, and the cost of the search."""

    anomaly: str
    events: int
    nodes: int
    runs: int
    wall_s: float
    cpu_s: float


def find_smallest(
    plan: Plan,
    anomalies: Sequence[str],
    *,
    where: RunTarget,
    beside: Path | None = None,
    budget_s: float = BUDGET_S,
    longest_s: float | None = None,
    jobs: int | None = None,
    on_servers: bool = False,
    counts_work: bool = True,
) -> Smallest | None:
    """Make `plan` as small as possible, so that it still shows one of `anomalies`.  Return a run of the smallest plan.

    The search takes `budget_s` work seconds, or without `counts_work` so much CPU time.  If runs are slow, it takes up
    to `longest_s`, by default SLOW_RUNS_FACTOR times as much, and uses `jobs` processors, by default all.  Return None
    if the campaign expects all of `anomalies`, or if the simulator cannot run the plan or shows none of them.  The run
    is stored in `beside`/smallest.  If one is there already, the search goes on from it.

    With `on_servers`, a real run of an unmodified program is shrunk on its own backend, which takes seconds for each
    candidate.  `budget_s` is then real time.
    """
    unexpected = [name for name in anomalies if name.partition("/")[2] not in plan.expect.allowed]
    wanted = targets(unexpected, _stored_verdict(beside))
    if not wanted:
        return None
    stays_on_real_nodes = on_servers and where.subject.kind.unmodified
    if not has_virtual_time(where.backend) and not stays_on_real_nodes:
        if obstacle_unless_named(SIMULATOR.backend, where.subject):
            return None
        where = msgspec.structs.replace(where, backend=SIMULATOR.backend)
        shown = _anomalies_in_simulator(plan, where)
        wanted = [name for name in wanted if name in shown]
        if not wanted:
            return None
    build_for(where.subject, archives=has_virtual_time(where.backend))  # now, or each worker would build
    target = wanted[0]
    shrink = _shrink_in_simulator if has_virtual_time(where.backend) else _shrink_on_real_nodes
    if longest_s is None:
        longest_s = SLOW_RUNS_FACTOR * budget_s
    return shrink(plan, target, where, beside, Budget(budget_s, longest_s, jobs or processors(), counts_work))


def _stored_verdict(run: Path | None) -> Verdict | None:
    with suppress(BadInput):
        return read_verdict(run) if run is not None else None
    return None


def _anomalies_in_simulator(plan: Plan, simulator: RunTarget) -> list[str]:
    """Return what the plan of a real run shows in the simulator.  That is nothing if it cannot run there."""
    if plan_obstacles(plan, simulator.backend, simulator.subject):
        return []
    try:
        return failing_anomalies(execute(plan, subject=simulator.subject).verdict)
    except BadInput:
        if simulator.subject.kind.unmodified:  # the program may do what the simulator refuses
            return []
        raise


def _shrink_in_simulator(
    plan: Plan, target: str, where: RunTarget, beside: Path | None, budget: Budget
) -> Smallest | None:
    stored = None
    if beside is not None and _is_same_run(plan, where, beside):
        stored = _stored_run(plan, beside)
    seconds, longest_s, jobs, counts_work = budget
    shrinker = Shrinker(
        plan,
        target,
        where=where,
        budget_s=seconds,
        longest_s=longest_s,
        jobs=jobs,
        stored=stored,
        counts_work=counts_work,
    )
    if (earlier := _earlier_for(target, beside)) and earlier.path:
        shrinker.go_on_from(earlier.outcome.plan, read_bookmark(earlier.path))
    _run_with_progress(shrinker, plan)
    smallest_plan = shrinker.with_leaders()
    with draft_beside(beside) as draft:
        repeat = not shrinker.is_late
        outcome = execute(smallest_plan, backend=where.backend, subject=where.subject, directory=draft, repeat=repeat)
        # This run can differ from the search's if something outlives a run, such as a module's cache.
        if target not in failing_anomalies(outcome.verdict):
            return None
        found = Smallest(target, outcome, shrinker.runs, None, shrinker.finished, workers_s=shrinker.workers_s)
        return _keep_better(found, draft, beside, shrinker.bookmark())


def _earlier_for(target: str, run: Path | None) -> Smallest | None:
    earlier = stored_smallest(run) if run is not None else None
    return earlier if earlier is not None and target in failing_anomalies(earlier.outcome.verdict) else None


def _shrink_on_real_nodes(
    plan: Plan, target: str, where: RunTarget, beside: Path | None, budget: Budget
) -> Smallest | None:
    """Keep the try that has shown the anomaly, because another run of its plan may miss."""
    stored = _stored_run(plan, beside) if beside is not None else None
    shrinker = RealShrinker(
        plan, target, where=where, budget_s=budget.seconds, longest_s=budget.longest_s, stored=stored
    )
    if earlier := _earlier_for(target, beside):
        shrinker.go_on_from(earlier.outcome)
    _run_with_progress(shrinker, plan)
    outcome = shrinker.shown
    if outcome is None:
        return None
    with draft_beside(beside) as draft:
        if draft is not None:
            store_outcome(outcome, draft)
        return _keep_better(
            Smallest(target, outcome, shrinker.runs, None, shrinker.finished), draft, beside, Bookmark()
        )


def _keep_better(new: Smallest, draft: RunDirectory | None, run: Path | None, bookmark: Bookmark) -> Smallest:
    """Store `new`, whose files are in `draft`, unless the run has a better result.  Return the one to present."""
    earlier = stored_smallest(run) if run is not None else None
    if earlier is not None and _rank(earlier) < _rank(new):
        if new.target in failing_anomalies(earlier.outcome.verdict):
            passed_over = size(new.outcome.plan)
            return earlier._replace(target=new.target, runs=new.runs, passed_over=passed_over, workers_s=new.workers_s)
        return _stored_at(new, None)
    if draft is None:
        return new
    is_complete = draft.unstored is None
    if not new.finished:
        try:
            write_bookmark(draft.path, bookmark)
        except OSError:
            is_complete = False
    return _stored_at(new, publish(draft) if is_complete or earlier is None else None)


def _rank(found: Smallest) -> tuple[Simplicity, bool]:
    """Of equal plans, that of a search that has finished is better."""
    return simplicity(found.outcome.plan), not found.finished


def _stored_at(found: Smallest, path: Path | None) -> Smallest:
    return found._replace(outcome=dataclasses.replace(found.outcome, path=path), path=path)


def stored_smallest(run: Path) -> Smallest | None:
    """Return the result of an earlier search; None unless it can be read and shows an anomaly."""
    path = run / SMALLEST
    with suppress(BadInput, HistoryError, OSError):
        verdict = read_verdict(path)
        outcome = Result(read_plan(path / PLAN), read_history(path / HISTORY), verdict, None, 0, 0, path=path)
        if names := targets(failing_anomalies(verdict), verdict):
            return Smallest(names[0], outcome, 0, path, not (path / UNFINISHED).exists())
    return None


def _run_with_progress(shrinker: Shrinker | RealShrinker, plan: Plan) -> None:
    title = f"{plan.campaign}: looking for the smallest schedule"
    # After Ctrl-C, what has been found so far is still of use.
    with share_of(title) as show_progress, closing(shrinker.steps()) as steps, suppress(KeyboardInterrupt):
        for steps_left in steps:
            if show_progress is not None:
                show_progress(max(0.0, 1 - steps_left / max(1, size(plan))))


def _stored_run(plan: Plan, run: Path) -> Result | None:
    try:
        return Result(plan, read_history(run / HISTORY), read_verdict(run), trace_hash=None, wall_s=0, virtual_s=0)
    except (BadInput, HistoryError, OSError):
        return None


def _is_same_run(plan: Plan, where: RunTarget, run: Path) -> bool:
    """Return whether the stored run is the simulated one with which the search of a program would begin."""
    with suppress(BadInput, HistoryError, OSError):
        if where.subject.kind.unmodified and without_questions(plan) == read_plan(run / PLAN):
            return has_virtual_time(read_history(run / HISTORY).header.backend)
    return False


def how_often(plan: Plan, anomalies: Sequence[str], where: RunTarget) -> str:
    """Run the plan REPEATS more times.  Return a line that says in how many runs one of `anomalies` shows again."""
    verdicts = [execute(plan, backend=where.backend, subject=where.subject).verdict for _ in range(REPEATS)]
    shown = sum(not set(anomalies).isdisjoint(failing_anomalies(verdict)) for verdict in verdicts)
    return f"on {where.backend} it shows in {shown} of {REPEATS} more runs"


def search_and_measure(
    plan: Plan,
    anomalies: Sequence[str],
    *,
    where: RunTarget,
    beside: Path,
    budget_s: float,
    longest_s: float | None = None,
    counts_work: bool = True,
) -> Found:
    """Call `find_smallest`.  Return the size of its plan, or of `plan` if it finds none, and the cost of the search."""
    wall, cpu = time.monotonic(), processor_time()
    found = find_smallest(
        plan,
        anomalies,
        where=where,
        beside=beside,
        budget_s=budget_s,
        longest_s=longest_s,
        on_servers=True,
        counts_work=counts_work,
    )
    small = found.outcome.plan if found is not None else plan
    return Found(
        anomaly=found.target if found is not None else ", ".join(anomalies),
        events=size(small),
        nodes=small.cluster.nodes,
        runs=found.runs if found is not None else 0,
        wall_s=time.monotonic() - wall,
        cpu_s=processor_time() - cpu + (found.workers_s if found is not None else 0.0),
    )


def smallest_lines(
    plan: Plan, anomalies: Sequence[str], *, where: RunTarget, beside: Path | None, budget_s: float
) -> list[str]:
    """Search for the smallest schedule that shows one of `anomalies`, and return it as lines of text.

    They include the anomaly, and the command that repeats the schedule.  If `find_smallest` returns None, there are no
    lines.
    """
    found = find_smallest(plan, anomalies, where=where, beside=beside, budget_s=budget_s)
    return found_lines(found) if found is not None else []


def found_lines(found: Smallest) -> list[str]:
    """Return the schedule, its anomaly, and the command that repeats it."""
    plan = found.outcome.plan
    anomaly = anomaly_of(found)
    title = f"schedule that shows {found.target}"
    if found.runs and found.passed_over is None:
        title += f", found in {counted(found.runs, 'run')}"
    if found.finished:
        lines = [f"smallest {title}:"]
    else:
        note = f"shrinking stopped early, at {counted(size(plan), 'step')}"
        if found.path is not None and is_replayable(found.path.parent):
            note += f"; to search longer: {knhk('shrink', found.path.parent)} --for 5m"
        lines = [f"{title}:", f"    {note}"]
    if found.passed_over is not None:
        lines.append("    an earlier search found this; the new one has found nothing smaller")
    words = EventWords(found.outcome.history)
    messages = messages_if_readable(found.path)
    lines += schedule_lines(plan, words, cited=anomaly.events, messages=messages)
    if not size(plan):
        lines.append("    no operation and no fault is needed")
    lines += final_lines(words, anomaly.events, followed_job(words.evidence, anomaly))
    message = anomaly_text(found.outcome.history.header, anomaly.message)
    lines.append(f"    {anomaly.name}: {clip(message, MESSAGE_SHOWN)}")
    if advice := anomaly.data.get("advice"):
        lines.append(f"    note: {advice}")
    lines += [f"    note: {note}" for note in disk_notes(words.evidence, found.outcome.verdict.results)]
    if trail := trail_of(words, anomaly, read_log(found.outcome.history), messages, count=TRAIL_ROWS):
        lines += trail_lines(trail)
    lines += relevant_lines(found.outcome.history, anomaly)
    lines += [f"    {line}" for line in hint_lines(words.evidence, found.outcome.verdict)]
    if words.maelstrom and found.path and messages and not has_losses(messages):
        lines += where_messages_are(found.path, messages, is_maelstrom=True)
    if found.path and size(plan) > EVENTS_SHOWN and (scenes := _scene_lines(found.path.parent)):
        lines += ["the scenes of the run before it was shrunk:", *scenes]
    return [*lines, *replay_lines(found.path)]


def _scene_lines(run: Path) -> list[str]:
    """Return the schedule of a stored run with what each of its scenes did; nothing if it has none."""
    with suppress(BadInput):
        plan = read_plan(run / PLAN)
        if has_scenes(plan) and (stored := _stored_run(plan, run)):
            anomalies = (anomaly for result in stored.verdict.results for anomaly in result.anomalies)
            cited = min((anomaly.events for anomaly in anomalies if anomaly.events), key=max, default=[])
            return schedule_lines(plan, EventWords(stored.history), cited=cited)
    return []


def where_messages_are(run: Path, messages: Messages | None, *, is_maelstrom: bool) -> list[str]:
    """Return a line that leads to the messages between the nodes; nothing if the schedule has shown them all."""
    if messages is None or not messages.messages or (is_maelstrom and are_all_shown(messages)):
        return []
    store = (run.parent if run.name == SMALLEST else run).parent.parent
    is_other_store = store.resolve() != find_project().store.resolve() and read_packed(run) is None
    command = knhk("report", store) if is_other_store else f"{knhk_program()} report"
    return [f"the messages are in {run / MESSAGES}; `{command}` draws them"]


def replay_lines(run: Path | None) -> list[str]:
    """Return the command that repeats a run; nothing if the run was not stored."""
    return [f"{REPEAT}{knhk('replay', run)}"] if run is not None and is_replayable(run) else []


def unshrunk_lines(plan: Plan, run: Path | None, where: RunTarget | None = None) -> list[str]:
    """Return the end of a failure that has no smallest schedule: the whole one, and the command that repeats it."""
    repeat = replay_lines(run)
    is_on_servers = where is not None and where.subject.kind.unmodified and not has_virtual_time(where.backend)
    if run and repeat and is_on_servers:
        with suppress(BadInput):
            if failing_anomalies(read_verdict(run)):
                repeat.insert(0, f"    to shrink it: {knhk('shrink', run)} --for 5m")
    maelstrom = words_of_workload(where.subject.maelstrom_workload) if where is not None else None
    scenes = _scene_lines(run) if run and has_scenes(plan) else []
    schedule = scenes or schedule_lines(plan, maelstrom=maelstrom)
    return ["the whole schedule, not shrunk:", *schedule, *_stored_hints(plan, run), *repeat]


def _stored_hints(plan: Plan, run: Path | None) -> list[str]:
    stored = _stored_run(plan, run) if run else None
    return [f"    {line}" for line in hint_lines(stored.evidence, stored.verdict)] if stored else []


def smallest_size(run: Path | str | None) -> float:
    """Return the number of steps in the smallest schedule of a stored run.  It is infinite if there is none."""
    if run is None:
        return inf
    try:
        return size(read_plan(Path(run, SMALLEST, PLAN)))
    except BadInput:
        return inf


def rank_for_explaining(run: Path | str | None) -> tuple[bool, float]:
    """The stored run of the least rank is explained: a failure before an unknown run, and then the smallest."""
    verdict = _stored_verdict(Path(run)) if run is not None else None
    return verdict is None or verdict.validity == "unknown", smallest_size(run)


def shown_plans(runs: Iterable[Path]) -> Iterator[Plan]:
    """Yield the plan that the fingerprint of each stored run was made of: its smallest schedule, or else its own."""
    for run in runs:
        path = run / SMALLEST / PLAN
        if not path.is_file():
            path = run / PLAN
        with suppress(BadInput):
            yield read_plan(path)


def stored_lines(run: Path, where: RunTarget | None = None) -> list[str]:
    """Return the end of a stored failure, without a new search."""
    if found := stored_smallest(run):
        with suppress(BadInput, HistoryError):
            return found_lines(found)
    with suppress(BadInput, HistoryError, OSError):
        summary = summary_lines(read_history(run / HISTORY), read_verdict(run))
        return [*summary, *unshrunk_lines(read_plan(run / PLAN), run, where)]
    return replay_lines(run)


def run_command(campaign: Path, seed: int, where: RunTarget) -> str:
    """Return the command line that runs this seed again."""
    options = ["--seed", str(seed), "--backend", where.backend]
    if where.subject.file:
        options += ["--subject", str(where.subject.file)]
    if where.transport:
        options += ["--transport", where.transport]
    name = Path(campaign.stem)
    is_bundled = bundled().get(campaign.stem) == campaign
    if is_bundled and find_project().campaign_file(name) == campaign:  # a project's campaign may have taken the name
        campaign = name
    return " ".join([knhk("run", campaign), *map(quote, options)])


def knhk(command: str, run: Path) -> str:
    """Return a command line for a stored run, such as "./knhk replay store/halves/latest"."""
    return f"{knhk_program()} {command} {quote(str(run))}"


def knhk_program() -> str:
    return "./knhk" if in_checkout() and Path("knhk").is_file() else "knhk"


def anomaly_of(found: Smallest) -> Anomaly:
    """Return the anomaly in the smallest run that has the name in `found.target`."""
    anomaly = leading_anomaly(found.outcome.verdict, found.target)
    assert anomaly is not None
    return anomaly
