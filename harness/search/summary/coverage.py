"""Tracks what a set of runs has tested and what it has not, and words that for the summary.

Sweeps, the nightly run and the pytest plugin add each run to a `Coverage`.  At the end they print lines like these:

    tested: my-server, 12 campaigns in 340 runs on sim
    faults that took effect: kill, partition, pause
    not tested: 3 campaigns that cannot apply here; retried: 1 run; --verbose names them

The *findings*, such as the first two lines, are always printed in full.  The *omissions*, in the last line, are what
was skipped or retried.  They are only counted, unless the user asks for details.

A kind of fault counts as tested only if such a fault took effect in a run whose verdict is not unknown.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

import msgspec

from checkers.exposure.snapshots import NO_SNAPSHOT
from checkers.exposure.spared_files import spared_words
from checkers.service.assertions import add_sometimes, never_satisfied
from faults.partial.cases import RolePair
from harness.backends.support import Support, for_any_kind
from harness.explain.program_log import first_tracebacks
from harness.fit.fit import RunTarget
from harness.fit.runnable.obstacles import fault_support
from harness.outcome import partial_faults
from harness.outcome.oddities import Oddities
from harness.outcome.partial_faults import PartialFaultCoverage
from harness.outcome.protocols import ProtocolUse
from harness.outcome.seed_result import SeedResult
from harness.plan.reading import append_line
from harness.run.records.store import RETRY_MESSAGES, RetryReason

NAMES_SHOWN = 4
"""The maximum number of names in an abbreviated list."""
EXCEPTIONS_MAX = 200
"""The maximum number of distinct tracebacks to keep."""
LEFT_OUT = "left-out.jsonl"
"""The file in the store from which the report learns what each search has not tested."""
NOT_TESTED = "not tested"
RETRIED = "retried"
FAULT_LABELS = {"toxic": "toxic on a named server port"}
"""Labels for kinds of faults whose name alone misleads.  Toxiproxy also carries link faults, which have other names."""
NOT_STARTED = "could not run"
NO_EFFECT = "runs had them, but none showed their effect"
ONLY_UNKNOWN = "they took effect only in runs that are unknown"
NO_PEER_MESSAGES = "the nodes sent each other nothing, so faults of the network had nothing to hit"


class LeftOut(msgspec.Struct, frozen=True):
    """A record in the file LEFT_OUT: what one search could not test, with the reasons."""

    subject: str
    lines: list[str]


class Statement(NamedTuple):
    """A line of the summary, of the form "topic: words".

    If it has `reasons`, verbose output prints those lines in its place.
    """

    topic: str
    words: str = ""
    reasons: tuple[str, ...] = ()

    @property
    def line(self) -> str:
        return f"{self.topic}: {self.words}" if self.words else self.topic

    def lines(self, *, verbose: bool) -> list[str]:
        return list(self.reasons) if verbose and self.reasons else [self.line]


class Omission(NamedTuple):
    """Something that was skipped or retried."""

    amount: str
    """The short form, such as "3 campaigns"."""
    lines: Sequence[str]
    """The long form, with names and reasons."""
    retried: bool = False


class Coverage(msgspec.Struct):
    """What a set of runs has tested.

    It is plain data, so that pytest's workers can send it to their controller, and `--json` can print it.  Several
    methods take `others`, which are further omissions that only the caller knows, such as campaigns that had no time.
    """

    subjects: set[str] = set()
    runs: dict[str, dict[str, int]] = {}
    """The number of runs, by backend and campaign."""
    unknown: int = 0
    """The number of runs with an unknown verdict."""
    kinds: set[str] = set()
    """The kinds of faults that took effect in runs that are valid or invalid."""
    impossible: dict[str, str | None] = {}
    """For each kind of fault, why none of the backends can inject it; None if one can."""
    fitted: set[str] = set()
    """The campaigns that were adapted to the subject or the backend."""
    skipped: dict[str, str] = {}
    """The campaigns that could not run, each with the reason."""
    retries: list[RetryReason] = []
    """The reason for each retried attempt."""
    exceptions: dict[str, list[str]] = {}
    """The first traceback of each unhandled exception in the subject, by its cause."""
    sometimes: dict[str, bool] = {}
    """For each of the subject's "sometimes" assertions, whether any run has satisfied it."""
    actions: dict[str, int] = {}
    """For each action of the clients, the number of valid or invalid runs in which it never succeeded."""
    kinds_in_unknown: set[str] = set()
    """The kinds of faults that took effect in unknown runs."""
    silent_runs: int = 0
    """The number of runs in which the nodes are known to have sent each other nothing."""
    lag_runs: int = 0
    """The number of runs in which a fault let a node fall behind."""
    snapshot_runs: int = 0
    """How many of the `lag_runs` had a snapshot sent to that node."""
    kinds_planned: set[str] = set()
    """The kinds of faults that some run injected, with or without an effect."""
    oddities: Oddities = msgspec.field(default_factory=Oddities)
    """Suspicious behaviour of the subject that fails no run."""
    spared_files: set[str] = set()
    """The files that power losses could not reach."""
    named: bool = False
    """Whether the user has named the campaigns."""
    ignored_keys: list[str] = []
    """The lines that name the keys of a compose file that the runs have ignored."""
    protocols: ProtocolUse = msgspec.field(default_factory=ProtocolUse)
    listed: dict[str, PartialFaultCoverage] = {}
    """By backend, which cases of the campaign `partial-faults` have run."""
    talking_roles: set[RolePair] = set()
    """The pairs of roles that have exchanged messages."""
    only_called: set[str] = set()
    """The methods that faults have called, without anything that shows their effect."""

    # Collecting

    def add(self, campaign: str, where: RunTarget, result: SeedResult) -> None:
        """Count a run."""
        self._add_target(where)
        runs = self.runs[where.backend]
        runs[campaign] = runs.get(campaign, 0) + 1
        self.retries += [attempt.reason for attempt in result.retried]
        self._add_exceptions(result.exceptions)
        add_sometimes(self.sometimes, result.sometimes)
        self.oddities.merge(result.oddities)
        self.protocols.merge(result.protocols)
        if result.listed is not None:
            self._add_partial_fault_cases(where.backend, result.listed)
        self.talking_roles.update(result.talking_roles or ())
        self.kinds_planned.update(set(result.kinds_planned).difference(result.only_called))
        self.only_called.update(result.only_called.values())
        self.spared_files.update(result.spared_files)
        self._add_ignored_keys(result.ignored_keys)
        if result.fitted:
            self.fitted.add(campaign)
        if result.peer_messages == 0:
            self.silent_runs += 1
        if "lag" in result.kinds:
            self.lag_runs += 1
            self.snapshot_runs += result.snapshot_sent
        if result.validity == "unknown":
            self.unknown += 1
            self.kinds_in_unknown.update(result.kinds)
        else:
            self.kinds.update(result.kinds)
            self._add_untested_actions(dict.fromkeys(result.untested_actions, 1))

    def skip(self, campaign: str, where: RunTarget, reason: str) -> None:
        """Record that a campaign cannot run.  The first reason is kept."""
        self._add_target(where)
        self.skipped.setdefault(campaign, reason)

    def allow(self, backend: str, impossible: Support) -> None:
        """Record which kinds of faults `backend` supports, as the caller knows it, for example from a Dask worker.

        `add` and `skip` then do not probe this machine for that backend.
        """
        self.runs.setdefault(backend, {})
        self._add_fault_support(impossible)

    def merge(self, other: Coverage) -> None:
        """Add all runs of `other`."""
        self.subjects |= other.subjects
        for backend, runs in other.runs.items():
            self.runs[backend] = dict(Counter(self.runs.get(backend)) + Counter(runs))
        self.unknown += other.unknown
        self.kinds |= other.kinds
        self.kinds_in_unknown |= other.kinds_in_unknown
        self.kinds_planned |= other.kinds_planned
        self.only_called |= other.only_called
        self.silent_runs += other.silent_runs
        self.lag_runs += other.lag_runs
        self.snapshot_runs += other.snapshot_runs
        self.spared_files |= other.spared_files
        self._add_ignored_keys(other.ignored_keys)
        self.fitted |= other.fitted
        self.skipped = other.skipped | self.skipped
        self.retries += other.retries
        self._add_exceptions(other.exceptions)
        add_sometimes(self.sometimes, other.sometimes)
        self.oddities.merge(other.oddities)
        self.protocols.merge(other.protocols)
        for backend, tally in other.listed.items():
            self._add_partial_fault_cases(backend, tally)
        self.talking_roles |= other.talking_roles
        self._add_untested_actions(other.actions)
        self._add_fault_support(other.impossible)

    def _add_target(self, where: RunTarget) -> None:
        self.subjects.add(where.subject.name)
        if where.backend not in self.runs:
            self.runs[where.backend] = {}
            self._add_fault_support(fault_support(where))

    def _add_fault_support(self, impossible: Support) -> None:
        for kind, reason in impossible.items():
            if reason:
                self.impossible.setdefault(kind, reason)
            else:  # one backend that can inject the fault is enough
                self.impossible[kind] = None

    def _add_untested_actions(self, actions: dict[str, int]) -> None:
        self.actions = dict(Counter(self.actions) + Counter(actions))

    def _add_partial_fault_cases(self, backend: str, tally: PartialFaultCoverage) -> None:
        """Merge `tally`, unless its cluster differs from the backend's first one, whose cases have other numbers."""
        known = self.listed.setdefault(backend, PartialFaultCoverage(tally.cluster))
        if known.cluster == tally.cluster:
            known.merge(tally)

    def _add_ignored_keys(self, lines: list[str]) -> None:
        self.ignored_keys += [line for line in lines if line not in self.ignored_keys]

    def _add_exceptions(self, exceptions: dict[str, list[str]]) -> None:
        for cause, traceback in exceptions.items():
            if len(self.exceptions) < EXCEPTIONS_MAX:
                self.exceptions.setdefault(cause, traceback)

    # Reporting

    def all_runs(self) -> int:
        """Return the number of runs on all backends."""
        return sum(sum(runs.values()) for runs in self.runs.values())

    def lines(self, others: Sequence[Omission] = (), *, verbose: bool = True) -> list[str]:
        """Return the findings and the omissions as text.  The first line begins with "tested: "."""
        lines = [finding.line for finding in self.findings()]
        if verbose:
            lines += self.details(others)
        elif left_out := self.left_out(others):
            lines.append(left_out.line)
        return lines

    def findings(self) -> list[Statement]:
        """Return what was tested, and what a user must know although it has failed no run."""
        statements = [self._tested(), self._effective_faults()]
        if self.only_called:
            statements.append(Statement("only called", ", ".join(sorted(self.only_called))))
        for backend, tally in self.listed.items():
            topic = f"{partial_faults.TOPIC} on {backend}" if len(self.runs) > 1 else partial_faults.TOPIC
            statements.append(Statement(topic, tally.words(self.talking_roles or None)))
        if self.silent_runs and self.silent_runs == self.all_runs():
            statements.append(Statement(NO_PEER_MESSAGES))
        statements += [Statement(topic, words) for topic, words in self.protocols.findings()]
        if self.spared_files:
            statements.append(Statement(spared_words(sorted(self.spared_files))))
        statements += map(Statement, self.ignored_keys)
        if self.snapshot_runs:
            share = f"{self.snapshot_runs} of {_count(self.lag_runs, 'run')}"
            statements.append(Statement(f"a lagging node showed a sign of a snapshot in {share} with a lag"))
        elif self.lag_runs:
            statements.append(Statement(NO_SNAPSHOT))
        if only_unknown := self.kinds_in_unknown - self.kinds:
            statements.append(Statement("faults not tested", f"{_list_faults(only_unknown)}: {ONLY_UNKNOWN}"))
        if actions := self._actions_without_success():
            statements.append(Statement("actions not tested", f"{', '.join(actions)}: none succeeded"))
        statements += [Statement(topic, words) for topic, words in self.oddities.findings()]
        if not_started := self._skipped_by_reason().get(NOT_STARTED):
            statements.append(Statement(NOT_STARTED, abbreviate_names(not_started)))
        if self._skips_are_findings:
            statements += self._skip_statements()
        statements += map(Statement, never_satisfied(self.sometimes))
        statements += map(Statement, first_tracebacks(list(self.exceptions.values())))
        return statements

    def left_out(self, others: Sequence[Omission] = (), *, report: str = "", hint: bool = True) -> Statement | None:
        """Return the statement that counts all omissions, or None if there are none.

        With `hint`, it ends by saying how to see the details: by --verbose, and by the command `report` if given.
        """
        omissions = self._omissions(others)
        if not omissions:
            return None
        untested = ", ".join(omission.amount for omission in omissions if not omission.retried)
        retried = ", ".join(omission.amount for omission in omissions if omission.retried)
        if untested:
            topic, parts = NOT_TESTED, [untested]
            if retried:
                parts.append(f"{RETRIED}: {retried}")
        else:
            topic, parts = RETRIED, [retried]
        if hint:
            parts.append(f"--verbose and `{report}` name them" if report else "--verbose names them")
        return Statement(topic, "; ".join(parts), tuple(self.details(others)))

    def details(self, others: Sequence[Omission] = ()) -> list[str]:
        """Return the lines for --verbose, which name everything that was not tested or was retried."""
        return [*self._verbose_only_lines(), *(line for omission in self._omissions(others) for line in omission.lines)]

    def store(self, store: Path, others: Sequence[Omission] = ()) -> None:
        """Append the details of the omissions to the store's file LEFT_OUT, if there are any."""
        if self.skipped or self._omissions(others):
            lines = self.details(others)
            if self._skips_are_findings:
                lines += [skip.line for skip in self._skip_statements()]
            with suppress(OSError):  # the runs have already reported a store that cannot be written
                append_line(store / LEFT_OUT, LeftOut(" and ".join(sorted(self.subjects)), lines))

    def _tested(self) -> Statement:
        on_backends = [
            f"{_count(len(runs), 'campaign')} in {_count(sum(runs.values()), 'run')} on {backend}"
            for backend, runs in self.runs.items()
            if runs
        ]
        if not on_backends:
            return Statement("tested", "nothing")
        words = f"{' and '.join(sorted(self.subjects))}, {', '.join(on_backends)}"
        if self.unknown:
            words += f"; {self.unknown} unknown"
        return Statement("tested", words)

    def _effective_faults(self) -> Statement:
        words = _list_faults(self.kinds) or "none"
        if self.kinds_in_unknown - self.kinds:
            words += " (without the unknown runs)"
        return Statement("faults that took effect", words)

    def _actions_without_success(self) -> list[str]:
        decided_runs = self.all_runs() - self.unknown
        return sorted(action for action, runs in self.actions.items() if runs >= decided_runs)

    def _omissions(self, others: Sequence[Omission]) -> list[Omission]:
        omissions = []
        inapplicable = self._inapplicable_by_reason()
        if inapplicable and not self._skips_are_findings:
            campaign_count = sum(map(len, inapplicable.values()))
            lines = [f"skipped {', '.join(names)}: {reason}" for reason, names in inapplicable.items()]
            omissions.append(Omission(f"{_count(campaign_count, 'campaign')} that cannot apply here", lines))
        omissions += others
        if without_effect := self.kinds_planned - self.kinds - self.kinds_in_unknown:
            amount = f"{_count(len(without_effect), 'kind')} of fault that had no effect"
            omissions.append(Omission(amount, [f"faults not tested: {_list_faults(without_effect)}: {NO_EFFECT}"]))
        if self.retries:
            by_reason = Counter(self.retries)
            lines = [f"retries: {count}, because {RETRY_MESSAGES[reason]}" for reason, count in by_reason.items()]
            omissions.append(Omission(_count(len(self.retries), "run"), lines, retried=True))
        return omissions

    def _verbose_only_lines(self) -> list[str]:
        """Return the lines about faults that no run had, and about adapted campaigns.  The short form has neither."""
        injected = self.kinds_planned | self.kinds | self.kinds_in_unknown
        reasons = {kind: for_any_kind(reason or "", kind) for kind, reason in self.impossible.items()}
        by_reason = _group_by_reason(reasons, but=injected)
        lines = []
        if possible := by_reason.pop("", []):
            lines.append(f"faults that no run had: {_list_faults(possible)}")
        lines += [f"faults not possible here: {_list_faults(kinds)}: {reason}" for reason, kinds in by_reason.items()]
        if self.fitted:
            lines.append(f"fitted to the subject or the backend: {_count(len(self.fitted), 'campaign')}")
        return lines

    @property
    def _skips_are_findings(self) -> bool:
        """Whether skipped campaigns are always listed.  A count is not enough if the user named them, or none ran."""
        return self.named or not self.all_runs()

    def _skip_statements(self) -> list[Statement]:
        inapplicable = self._inapplicable_by_reason()
        return [Statement(f"skipped {abbreviate_names(names)}", reason) for reason, names in inapplicable.items()]

    def _skipped_by_reason(self) -> dict[str, list[str]]:
        """Return the skipped campaigns that have run on no backend, grouped by the reason."""
        ran = {campaign for runs in self.runs.values() for campaign in runs}
        return _group_by_reason(self.skipped, but=ran)

    def _inapplicable_by_reason(self) -> dict[str, list[str]]:
        """Return `_skipped_by_reason` without the campaigns that were tried, and ended with an error."""
        return {reason: names for reason, names in self._skipped_by_reason().items() if reason != NOT_STARTED}


def lines_by_reason(reasons: dict[str, str]) -> list[str]:
    """Turn {campaign: reason} into one line for each reason, such as "a, b, c, d and 2 more: reason"."""
    return [f"{abbreviate_names(names)}: {reason}" for reason, names in _group_by_reason(reasons).items()]


def abbreviate_names(names: list[str]) -> str:
    """Join the first few names, as in "a, b, c, d and 2 more"."""
    more = f" and {len(names) - NAMES_SHOWN} more" if len(names) > NAMES_SHOWN else ""
    return f"{', '.join(names[:NAMES_SHOWN])}{more}"


def _group_by_reason(reasons: dict[str, str], *, but: Iterable[str] = ()) -> dict[str, list[str]]:
    """Turn {name: reason} into {reason: sorted names}, without the names in `but`."""
    groups: dict[str, list[str]] = {}
    for name in sorted(reasons.keys() - but):
        groups.setdefault(reasons[name], []).append(name)
    return groups


def _list_faults(kinds: Iterable[str]) -> str:
    return ", ".join(FAULT_LABELS.get(kind, kind) for kind in sorted(kinds))


def _count(number: int, noun: str) -> str:
    """Return "1 run" or "1200 runs".  Unlike `checkers.words.counted`, it writes no thousands separator."""
    return f"{number} {noun}{'' if number == 1 else 's'}"
