"""Compares the runs of a store: its distinct failures, and how often each campaign has passed on each backend."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

import msgspec

from checkers.history import SubjectEntry
from checkers.service.assertions import add_sometimes, never_satisfied, sometimes_of
from harness.explain.untested import untested
from harness.nightly.record import ReturnedBug
from harness.outcome.claim_rows import ClaimRow
from harness.outcome.conclusion import conclude
from harness.outcome.ledger import Result
from harness.outcome.words import reason_lines
from harness.plan.reading import read_lines
from harness.report.failures import Failure as Failure
from harness.report.failures import Failures
from harness.report.failures import RunEntry as RunEntry
from harness.report.latency import CampaignLatency, MergedLatencies
from harness.report.law_examples import law_examples
from harness.report.measurements import Measurement, Sample, counted_sample, measurements, stored_sample
from harness.report.nights import Compared, Trend, compare_last, nights_until
from harness.report.stored import NOT_RECORDED, StoredRun
from harness.report.ticks import Ticks, ticks_of
from harness.run.records.latencies import encoded_latencies
from harness.run.records.store import COUNTED, RETRY_MESSAGES, Counted, Retried
from harness.search.distributed.search_record import read_record, record_files
from harness.search.failures.stored_failures import read_settled
from harness.search.seeds.skipped_runs import why_skipped
from harness.search.summary.coverage import LEFT_OUT, LeftOut, abbreviate_names
from harness.support.errors import BadInput

CAMPAIGNS_NAMED = 6
UNTESTED_NOT_RECORDED = "not recorded for these runs"


class Tally(msgspec.Struct, kw_only=True):
    """The runs of one subject in one campaign on one backend.

    A run has passed if its verdict was expected, and is not unknown.  A try that was followed by another counts in
    `runs` and in `retried`.  `untested` has the number of runs for each checker and action that a run did not test.
    """

    campaign: str
    backend: str
    seeds: int = 0
    runs: int = 0
    passed: int = 0
    unknown: int = 0
    virtual_s: float = 0.0
    retried: int = 0
    subject: SubjectEntry = NOT_RECORDED
    untested: dict[str, int] = {}
    sometimes: dict[str, bool] = {}
    """Whether any run satisfied each assertion that some run should satisfy."""
    accepted: int = 0

    @property
    def judged(self) -> int:
        """The runs as a search counts them: without the tries that were repeated."""
        return self.runs - self.retried


class Sweep(msgspec.Struct):
    """The conclusion of the last sweep into a store, or of the sweeps that `join` has put there."""

    result: Result
    runs: int
    reasons: list[str]
    claims: list[ClaimRow]
    is_joined: bool


def _sweep_in(store: Path) -> Sweep | None:
    """Return None if the store has several shards, because only `join` can conclude for them."""
    records = []
    for file in record_files(store):
        with suppress(BadInput):  # `join` names a damaged record, and the runs are of use without it
            records.append(read_record(file))
    if len(records) != 1 or not (records[0].has_ended or records[0].is_joined):
        return None
    ledger = records[0].ledger
    conclusion = conclude(ledger)
    of_checks = [reason.words for reason in conclusion.reasons if reason.topic in ("check", "interrupt", "store")]
    reasons = [*reason_lines(conclusion), *of_checks]
    return Sweep(conclusion.result, ledger.runs, reasons, conclusion.claims, records[0].is_joined)


class Overview(msgspec.Struct):
    """The content of the report's first page and of report.json.  `unreadable` has one line for each damaged run.

    `night` compares the store of a night with earlier ones.
    """

    failures: list[Failure]
    campaigns: list[Tally]
    runs: list[RunEntry]
    unreadable: list[str]
    night: Compared | None = None
    left_out: dict[str, list[str]] = {}
    """By subject, the faults and campaigns that its last search did not test, with the reasons."""
    measurements: list[Measurement] = []
    """Only the store of a nightly run has these, and `ticks`."""
    ticks: dict[str, Ticks] = {}
    """The first stored run with ticks, of each campaign on each backend and over each transport."""
    latencies: list[CampaignLatency] = []
    accepted: list[str] = []
    """A line for each accepted bug that a run has shown.  A nightly run has one for each accepted bug."""
    sweep: Sweep | None = msgspec.field(default=None, name="joined")

    @property
    def claims(self) -> list[ClaimRow]:
        concluded = self.night or self.sweep
        return concluded.claims if concluded is not None else []

    @property
    def subjects(self) -> dict[tuple[str, str], str]:
        """The name of each subject by its identity.  If two subjects have one name, their files tell them apart."""
        identities = {tally.subject.identity for tally in self.campaigns}
        if not identities and self.night is not None:
            identities = {self.night.subject.identity}
        names = Counter(name for name, _ in identities)
        return {
            (name, file): f"{name} ({file})" if file and names[name] > 1 else name for name, file in sorted(identities)
        }


class Collector:
    """Takes the runs of a store one at a time, and keeps only what the first page of the report shows."""

    def __init__(self, store: Path) -> None:
        self._failures = Failures()
        self._runs: list[RunEntry] = []
        self._unreadable: list[str] = []
        self._samples: list[Sample] = []
        self._ticks: dict[str, Ticks] = {}
        self._latencies = MergedLatencies()
        self._nights = nights_until(store)
        self._night = compare_last(self._nights)
        self._sweep = _sweep_in(store) if self._night is None else None
        self._counted = read_lines(store / COUNTED, Counted)
        self._left_out = {record.subject: record.lines for record in read_lines(store / LEFT_OUT, LeftOut)}
        for run in self._counted:
            if run.subject is not None:
                self._latencies.add(run.subject, run.campaign, run.backend, run.latencies)

    def take(self, run: StoredRun, page: str) -> None:
        settled = read_settled(run.path)
        entry = RunEntry(
            campaign=run.plan.campaign,
            backend=run.backend,
            seed=run.plan.seed,
            when=run.when,
            validity=run.verdict.validity,
            as_expected=run.as_expected,
            virtual_s=run.evidence.end / 1e9 if run.evidence is not None else 0.0,
            page=page,
            subject=run.subject,
            retried=run.retried,
            untested=untested(run.verdict),
            sometimes=sometimes_of(run.verdict),
            skipped=why_skipped(run.path),
            folder=f"{run.path.parent.name}/{run.path.name}",
            accepted=settled.accepted if settled is not None else "",
        )
        self._runs.append(entry)
        if entry.skipped or self._is_returned_bug(entry):
            return
        if run.retried is None and run.evidence is not None:
            self._latencies.add(run.subject, entry.campaign, entry.backend, encoded_latencies(run.evidence))
        if self._night is not None and run.retried is None:
            self._take_measurements(run, page)
        if run.retried is not None or entry.accepted or (run.as_expected and entry.validity != "unknown"):
            return
        self._failures.take(run, entry)

    def _is_returned_bug(self, entry: RunEntry) -> bool:
        """Such a run is the headline, and is not shown again as a failure."""
        return self._night is not None and any(bug.run == entry.folder for bug in self._night.returned)

    def _take_measurements(self, run: StoredRun, page: str) -> None:
        sample = stored_sample(run, page)
        self._samples.append(sample)
        setting = str(sample.setting)
        if setting not in self._ticks and (measured := ticks_of(run)):
            self._ticks[setting] = measured

    def cannot_read(self, path: Path, error: Exception) -> None:
        self._unreadable.append(str(error) if str(path) in str(error) else f"{path}: {error}")

    def overview(self) -> Overview:
        """What the runs taken so far show."""
        counted = [(self._subject_of(run), run) for run in self._counted]
        failures = self._failures.by_urgency(counted)
        runs = sorted(self._runs, key=lambda one: one.when, reverse=True)
        measured = self._measurements() if self._nights else []
        tallies = _tallies((run for run in runs if not run.skipped and not self._is_returned_bug(run)), counted)
        return Overview(
            failures,
            tallies,
            runs,
            self._unreadable,
            self._night,
            self._left_out,
            measured,
            self._ticks,
            self._latencies.rows(),
            self._night.accepted if self._night is not None else self._accepted_lines(),
            self._sweep,
        )

    def _accepted_lines(self) -> list[str]:
        every: list[RunEntry | Counted] = [*self._runs, *self._counted]
        runs_of = Counter(run.accepted for run in every if run.accepted)
        return [f"accepted: {file} showed in {count(runs, 'run')}" for file, runs in runs_of.items()]

    def _measurements(self) -> list[Measurement]:
        samples = [*self._samples, *map(counted_sample, self._counted)]
        return [*measurements(samples, self._nights[-1].commit_cost), law_examples(self._nights)]

    def _subject_of(self, run: Counted) -> SubjectEntry:
        """Return the subject of a counted run.

        If it was not recorded, the nightly run may name it, or the stored run that has the same failure.
        """
        if run.subject is not None:
            return run.subject
        if self._night is not None:
            stored = (entry.subject for entry in self._runs if entry.subject.name == self._night.subject.name)
            return next(stored, self._night.subject)
        alike = self._failures.subjects_with(run.fingerprint)
        return alike[0] if len(alike) == 1 else NOT_RECORDED


def _tallies(runs: Iterable[RunEntry], counted: Iterable[tuple[SubjectEntry, Counted]]) -> list[Tally]:
    tallies: dict[tuple[str, ...], Tally] = {}
    seeds: dict[tuple[str, ...], set[int]] = {}
    every: list[tuple[SubjectEntry, RunEntry | Counted]] = [*((run.subject, run) for run in runs), *counted]
    for subject, one in every:
        key = one.campaign, one.backend, *subject.identity
        tally = tallies.setdefault(key, Tally(campaign=one.campaign, backend=one.backend, subject=subject))
        seeds.setdefault(key, set()).add(one.seed)
        tally.seeds = len(seeds[key])
        tally.runs += 1
        tally.virtual_s += one.virtual_s
        add_sometimes(tally.sometimes, one.sometimes)
        if isinstance(one, RunEntry) and one.retried is not None:
            tally.retried += 1
            continue
        for what in [UNTESTED_NOT_RECORDED] if one.untested is None else one.untested:
            tally.untested[what] = tally.untested.get(what, 0) + 1
        if one.accepted:
            tally.accepted += 1
            continue
        unknown = isinstance(one, RunEntry) and one.validity == "unknown"
        tally.unknown += unknown
        tally.passed += not unknown and (one.as_expected if isinstance(one, RunEntry) else not one.fingerprint)
    return sorted(tallies.values(), key=lambda one: (one.passed == one.runs, one.campaign, one.backend))


def untested_rows(overview: Overview) -> list[list[str]]:
    """For each checker or action that some run did not test: the subject, the note, and the campaigns of those runs.

    An assertion has a row only if no run of its subject satisfied it.
    """
    subjects = overview.subjects
    places: dict[tuple[str, str], list[str]] = {}
    satisfied = {
        (tally.subject.identity, name) for tally in overview.campaigns for name, met in tally.sometimes.items() if met
    }
    for tally in overview.campaigns:
        judged, identity = tally.judged, tally.subject.identity
        unmet = never_satisfied({name: (identity, name) in satisfied for name in tally.sometimes})
        for what, runs in (tally.untested | dict.fromkeys(unmet, judged)).items():
            share = f" ({runs} of {judged} runs)" if runs < judged else ""
            place = f"{tally.campaign} on {tally.backend}{share}"
            places.setdefault((subjects[identity], what), []).append(place)
    rows = []
    for key, names in sorted(places.items()):
        more = f", and {len(names) - CAMPAIGNS_NAMED} more" if len(names) > CAMPAIGNS_NAMED else ""
        rows.append([*key, ", ".join(names[:CAMPAIGNS_NAMED]) + more])
    return rows


def headline(overview: Overview) -> str:
    """How many runs there are, and how many distinct failures.  An unknown run shows no bug, so it is counted apart."""
    runs = _all_runs(overview)
    failures = sum(one.validity != "unknown" and not one.not_compared for one in overview.failures)
    unknown_runs = sum(len(one.runs) + one.alike for one in overview.failures if one.validity == "unknown")
    said = f"{count(failures, 'distinct failure') if failures else 'No failure'} in {count(runs, 'run')}"
    if accepted_runs := sum(tally.accepted for tally in overview.campaigns):
        said += f", apart from accepted bugs in {accepted_runs} of them"
    unjudged = []
    if not_compared := sum(len(one.runs) for one in overview.failures if one.not_compared):
        unjudged.append(f"{count(not_compared, 'failed run')} not compared yet")
    if unknown_runs:
        unjudged.append(count(unknown_runs, "unknown run"))
    if overview.unreadable:
        unjudged.append(count(len(overview.unreadable), "unreadable run"))
    if unjudged:
        said += f", {'and' if failures else 'but'} {' and '.join(unjudged)}"
    if overview.sweep is not None and overview.sweep.result != "passed" and not overview.failures:
        return f"{said}, but the result is {overview.sweep.result}"
    if overview.night is None:
        return said
    night = overview.night
    if night.returned:
        more = f", and {len(night.returned) - 1} more" if len(night.returned) > 1 else ""
        return f"{night.title}: a known bug has returned: {night.returned[0].bug.removesuffix('.')}{more}"
    if not overview.failures:
        said += _why_not_green(night)
    return f"{night.title}: {said[0].lower()}{said[1:]}"


def _why_not_green(night: Compared) -> str:
    """Return the end of the headline of a night without a failed run."""
    if failed := [part.name for part in night.parts if part.ok is False]:
        return f", but these parts failed: {', '.join(failed)}"
    if untested := [row.name for row in night.claims if row.state == "not tested" and row.counts]:
        return f", but not tested: {abbreviate_names(untested)}"
    return "" if night.result == "passed" else f", but the result is {night.result}"


def _all_runs(overview: Overview) -> int:
    """A nightly run has counted its runs for the terminal, and the report repeats that number."""
    if overview.night is not None and overview.night.runs is not None:
        return overview.night.runs
    if overview.sweep is not None and overview.sweep.is_joined:
        return overview.sweep.runs
    return sum(tally.judged for tally in overview.campaigns)


def page_of(bug: ReturnedBug, overview: Overview) -> str:
    return next((run.page for run in overview.runs if run.folder == bug.run), "")


def subjects_line(overview: Overview) -> str:
    """The line that names all subjects of the report, and the commit of a nightly run."""
    names = overview.subjects.values()
    line = f"Subject{'s' if len(names) > 1 else ''}: {', '.join(names) or 'none'}"
    if overview.night is not None and overview.night.commit is not None:
        line += f". Commit: {overview.night.commit}"
    return line


def tonight(trend: Trend) -> str:
    if trend.disturbed is not None:
        return f"left out: {number(trend.disturbed)} on a full machine"
    return number(trend.values[-1])


def repeated(retried: Retried) -> str:
    """Why another try followed a run."""
    return f"attempt {retried.number} was retried, because {RETRY_MESSAGES[retried.reason]}"


def seen(failure: Failure, night: Compared | None) -> str:
    """In which nights a failure was seen, for the end of its title."""
    if failure.not_compared:
        return ": not compared yet"
    when = night.when_seen(failure.fingerprint) if night is not None else None
    return f": {when}" if when is not None else ""


def number(value: float | None) -> str:
    """A figure as short text, such as "0.123" or "1234"; "-" if there is none."""
    return "-" if value is None else f"{value:.3g}" if value < 1000 else f"{value:.0f}"


def duration(seconds: float) -> str:
    """A time with the unit that suits it."""
    if seconds < 120:
        return f"{seconds:.0f} s"
    return f"{seconds / 60:.0f} min" if seconds < 7200 else f"{seconds / 3600:.1f} h"


def count(number: int, what: str) -> str:
    """For example "1 run" or "2 runs"."""
    return f"{number} {what}{'' if number == 1 else 's'}"
