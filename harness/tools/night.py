"""The command `nightly`: searches for failures for a time, with new seeds, known bugs and property tests.

A night must also find a canary, which is a known bug.  Otherwise a night without failures would prove nothing.

Real nodes run first, and alone.  Beside other work they are late, even if that work has the lowest priority.

Each night has its own store, beside those of earlier nights, and one line in nights.jsonl.  The report compares the
lines.
"""

from __future__ import annotations

import os
import re
import signal
import subprocess
import sys
import time
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path
from shutil import rmtree
from statistics import median

import msgspec

from harness.backends.kind import ROOT, in_checkout
from harness.backends.registry import BACKENDS
from harness.errors import BadInput
from harness.output import say
from harness.plan.bundled import bundled, campaign_file
from harness.plan.campaign import Campaign
from harness.plan.reading import read_lines
from harness.plan.stored_plan import read_plan
from harness.run.execution import execute
from harness.run.store import COUNTED, LATEST, PLAN, Counted, RunDirectory
from harness.run.where import Where, possible, where_to
from harness.subject import read_subject
from harness.tools import canary
from harness.tools.all_campaigns import CORES_A_RUN
from harness.tools.corpus import CORPUS, read_entry, relapse
from harness.tools.mutants import LAUNCHER, hunt, marks
from harness.tools.render import failing_anomalies
from harness.tools.smallest import SMALLEST, fingerprint
from harness.tools.timed_sweep import Lane, Swept, sweep_for

NIGHTS = "nights.jsonl"
NAME = "%Y%m%dT%H%M%SZ"
"""The name of a night's store is the time when it began."""
STORES_KEPT = 7
"""So many stores of earlier nights are kept.  The lines of all nights stay."""
CANARY = "reads_from_a_cache"
CANARY_SEEDS = 20
REAL = ("baseline", "halves", "kills", "ticks", "telemetry")
"""The campaigns that run the reference mesh also on real nodes.  Any other mesh runs all campaigns there."""
REAL_SHARE = 0.25
"""The share of a night for real nodes, if the mesh also runs in the simulator."""
REPEATED_MAX = 50
INTERRUPTED = (2, -signal.SIGINT)
"""The exit codes after SIGINT: of pytest, and of a Python that has not started pytest yet."""
RUN_PYTEST = """
import pytest, signal, sys
signal.signal(signal.SIGINT, signal.default_int_handler)
sys.exit(pytest.main())
"""
"""Programs that a script or `nohup` starts in the background ignore SIGINT, but `_end_laws` needs it."""
LAWS_SAID = "laws.txt"
ENDING_S = 20.0
INTERRUPTS_MAX = 6
"""Python loses an interrupt that comes in a callback of the garbage collector, and Hypothesis has such a callback."""
TRENDS = {
    "converged_after_ms": "convergence in ms",
    "latency_p99_ms": "99th percentile latency in ms",
    "specification_exceeded_by": "ticks, times their specification",
}
"""Words for the figures of a run."""


class Part(msgspec.Struct, frozen=True):
    """The result of one part of a night, such as "canary".  `ok` is None if it tested nothing.

    `said` says more, and `details` names a file in the night's store that says everything.
    """

    name: str
    ok: bool | None
    said: str
    details: str = ""


class Night(msgspec.Struct, frozen=True, kw_only=True):
    """The result of one night: a line of nights.jsonl.  `name` is the directory of its store, and `subject` the mesh.

    `failures` are fingerprints, and `seen_in` has the campaign and the backend of each.  `untested` has the same for
    earlier failures that this night could not have seen.  `figures` are the numbers whose trends the report shows.
    """

    name: str
    subject: str
    next_seed: int
    failures: list[str]
    seen_in: dict[str, tuple[str, str]] = {}
    untested: dict[str, tuple[str, str]] = {}
    parts: list[Part]
    figures: dict[str, float]

    @property
    def red(self) -> bool:
        return bool(self.failures) or any(part.ok is False for part in self.parts)


def run_night(nights: Path, *, seconds: float, subject: Path | None, bugs: Path, jobs: int) -> tuple[Path, Night]:
    """Search for failures for `seconds`, and add the result to nights.jsonl.  Return the night's store and the result.

    `subject` is the file of the mesh, or None for the reference mesh.  Old stores are removed.  Raises BadInput.
    """
    until = time.monotonic() + seconds
    with suppress(OSError):  # if this night breaks off, a workflow must not publish the last report as the new one
        (nights / LATEST).unlink()
    mesh = read_subject(subject).name
    earlier = [one for one in read_lines(nights / NIGHTS, Night) if one.subject == mesh]
    real, simulated, left_out = _lanes(subject, jobs)
    store = nights / _name()
    try:
        store.mkdir(parents=True)
    except OSError as error:
        raise BadInput(str(store), "", f"cannot be written: {error.strerror}") from None
    parts = [_canary(bugs), _corpus(subject)]
    known = _still_there(nights / earlier[-1].name, store, subject) if earlier else {}
    first_seed = earlier[-1].next_seed if earlier else 0
    sweeps: dict[str, Swept] = {}

    def sweep(name: str, lane: Lane, share: float) -> None:
        if lane.campaigns and not any(one.interrupted for one in sweeps.values()):
            for_s = max(1.0, share * (until - time.monotonic()))
            say(f"{name}: {len(lane.campaigns)} campaigns for {for_s:.0f} s")
            sweeps[name] = sweep_for(for_s, lane, store=store, first_seed=first_seed)
            parts.append(_sweep_part(name, sweeps[name]))

    sweep("real nodes", real, REAL_SHARE if simulated.campaigns else 1.0)
    laws = _begin_laws(store) if subject is None else None
    try:
        sweep("simulator", simulated, 1.0)
    finally:
        parts.append(_end_laws(laws, store))
    seen_in = known | {failure: place for one in sweeps.values() for failure, place in one.failures.items()}
    untested = _untested(earlier[-1], store) if earlier else {}
    night = Night(
        name=store.name,
        subject=mesh,
        next_seed=max([first_seed, *(one.last_seed + 1 for one in sweeps.values())]),
        failures=sorted(seen_in),
        seen_in=seen_in,
        untested={failure: place for failure, place in untested.items() if failure not in seen_in},
        parts=[*parts, *left_out],
        figures=_figures(store, sweeps),
    )
    with (nights / NIGHTS).open("ab") as stream:
        stream.write(msgspec.json.encode(night) + b"\n")
    latest = nights / LATEST
    latest.unlink(missing_ok=True)
    latest.symlink_to(store.name)
    for old in earlier[:-STORES_KEPT]:
        rmtree(nights / old.name, ignore_errors=True)
    return store, night


def _name() -> str:
    return datetime.now(UTC).strftime(NAME)


def _lanes(subject: Path | None, jobs: int) -> tuple[Lane, Lane, list[Part]]:
    """Return the campaigns that a night sweeps: one lane for real nodes, and one for the simulator.

    Also return what is left out: backends that are missing here, and campaigns that the others cannot run.
    """
    everything = list(bundled().values())
    simulated, _ = possible(everything, where_to("sim", subject))
    some = everything if subject is not None else [campaign_file(Path(name)) for name in REAL]
    real: list[tuple[Campaign, Where]] = []
    left_out = []
    for backend in ("local", "docker"):
        where = where_to(backend, subject)
        problem = BACKENDS[backend].missing(where.subject)
        if problem is not None:
            left_out.append(Part(backend, None, f"left out: {problem}"))
            continue
        real += possible(some, where)[0]
    fitting = {campaign.name for campaign, _ in (*real, *simulated)}
    if unfit := sorted(set(bundled()) - fitting):
        said = f"left out, because they need more than the mesh or its backends offer: {', '.join(unfit)}"
        left_out.append(Part("other campaigns", None if fitting else False, said))
    return Lane(real, max(1, jobs // CORES_A_RUN)), Lane(simulated, jobs), left_out


def _canary(bugs: Path) -> Part:
    """Check that a known bug is found.  It is planted in the reference mesh or, without a checkout, in a small mesh."""
    if (bugs / LAUNCHER).is_file():
        hunted = hunt(bugs, CANARY, CANARY_SEEDS)
        bug, caught_by, trouble = f"the planted bug {CANARY}", hunted.caught_by, hunted.trouble
    else:
        bug, caught_by, trouble = "the bug of a small mesh", ", ".join(canary.found()), None
    if not caught_by:
        return Part("canary", False, f"{bug} was NOT found: {trouble or 'all runs passed'}")
    return Part("canary", True, f"{bug} was found, as {caught_by}")


def _corpus(subject: Path | None) -> Part:
    if subject is not None:
        return Part("known bugs", None, "left out: they are of the reference mesh")
    entries = [read_entry(path) for path in sorted(CORPUS.glob("*.json"))]
    back = [entry.bug for entry in entries if relapse(entry)]
    return Part("known bugs", not back, f"back: {'; '.join(back)}" if back else f"none of {len(entries)} is back")


def _still_there(last: Path, store: Path, subject: Path | None) -> dict[str, tuple[str, str]]:
    """Repeat the smallest schedules of the last night.  Store those that fail again, and return them as `seen_in`."""
    where = where_to("sim", subject)
    found: dict[str, tuple[str, str]] = {}
    for path in sorted(last.glob(f"*/*-*/{SMALLEST}/{PLAN}"))[:REPEATED_MAX]:
        try:
            plan = read_plan(path)
            verdict = execute(plan, subject=where.subject).verdict
            seen = fingerprint(plan, verdict)
            if failing_anomalies(verdict) and seen not in found:
                found[seen] = plan.campaign, where.backend
                run = RunDirectory.in_store(store, plan.campaign, plan.seed)
                for directory in (run, RunDirectory(run.path / SMALLEST)):  # the next night repeats the second
                    execute(plan, subject=where.subject, directory=directory)
        except BadInput as error:
            say(f"cannot be repeated: {error}")
    return found


def _untested(last: Night, store: Path) -> dict[str, tuple[str, str]]:
    """Return the failures that `last` left open, and whose campaign has not run on their backend tonight.

    Return all if the store of `last` is missing, because their smallest schedules were not repeated then.
    """
    left_open = last.untested | last.seen_in
    if not store.with_name(last.name).is_dir():
        return left_open
    tested = {(one.campaign, one.backend) for one in read_lines(store / COUNTED, Counted)}
    return {failure: place for failure, place in left_open.items() if place not in tested}


def _begin_laws(store: Path) -> subprocess.Popen[bytes] | None:
    """Start the property tests in the background.  Return None without a checkout, because only a checkout has them."""
    if not in_checkout():
        return None
    command = [sys.executable, "-c", RUN_PYTEST, "tests", "-m", "hypothesis", "-q", "-rf", "-p", "no:cacheprovider"]
    with (store / LAWS_SAID).open("wb") as said:
        return subprocess.Popen(
            command,
            cwd=ROOT,
            env={**os.environ, **marks(), "HYPOTHESIS_PROFILE": "nightly", "COLUMNS": "200"},
            stdin=subprocess.DEVNULL,
            stdout=said,
            stderr=subprocess.STDOUT,
            process_group=0,  # Ctrl-C interrupts the sweep, and `_end_laws` this
        )


def _end_laws(process: subprocess.Popen[bytes] | None, store: Path) -> Part:
    """Interrupt the property tests if they still run, and read what they have found."""
    if process is None:
        return Part("laws", None, "left out: they are of the reference mesh, and come with a checkout")
    for _ in range(INTERRUPTS_MAX):
        process.send_signal(signal.SIGINT)
        with suppress(subprocess.TimeoutExpired):
            process.wait(ENDING_S)
            break
    else:
        process.kill()
        process.wait()
        return Part("laws", False, f"pytest did not end after {INTERRUPTS_MAX} interrupts, and was killed", LAWS_SAID)
    lines = (store / LAWS_SAID).read_text(errors="replace").splitlines() or ["nothing said"]
    failed = [line for line in lines if line.startswith(("FAILED", "ERROR"))]
    passed = re.search(r"(\d+) passed", lines[-1])
    # A second interrupt can cut off the summary.  Then only an "F" among the dots shows a failed test.
    interrupted = process.returncode in INTERRUPTED and not any(re.match(r"[.s]*F[.sF]*\b", line) for line in lines)
    if failed or (passed is None and not interrupted):
        return Part("laws", False, "; ".join(failed) or lines[-1], LAWS_SAID)
    if passed is None:
        return Part("laws", None, "no property was tried to the end in this time")
    return Part("laws", True, f"{passed[1]} properties held, with 20,000 examples each")


def _sweep_part(name: str, swept: Swept) -> Part:
    said = "; ".join(swept.lines())
    if swept.interrupted:
        said += "; interrupted"
    if swept.lost:
        said += f"; {len(swept.lost)} batches were lost, the first: {swept.lost[0]}"
    if swept.unstored:
        said += f"; not stored: {swept.unstored}"
    whole = swept.seeds > 0 and not (swept.lost or swept.unreached or swept.interrupted or swept.unstored)
    return Part(name, whole and not swept.failures, said)


def _figures(store: Path, sweeps: dict[str, Swept]) -> dict[str, float]:
    runs = read_lines(store / COUNTED, Counted)
    seeds = sum(one.seeds for one in sweeps.values())
    figures = {
        "expected verdicts, %": 100 * sum(not one.fingerprint for one in runs) / max(1, seeds),
        **{f"seeds a second, {name}": one.rate for name, one in sweeps.items()},
    }
    measured: dict[str, list[float]] = {}
    for one in runs:
        for name, value in one.figures.items():
            measured.setdefault(f"{TRENDS.get(name, name)}, {one.backend}", []).append(value)
    figures |= {name: median(values) for name, values in sorted(measured.items())}
    return {name: round(value, 3) for name, value in figures.items()}
