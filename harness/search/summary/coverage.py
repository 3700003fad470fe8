"""What a set of runs has tested, and what it has not.  Every summary has these lines.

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
EXCEPTIONS_MAX = 200
LEFT_OUT = "left-out.jsonl"
NOT_TESTED, REPEATED = "not tested", "repeated"
FAULT_WORDS = {"toxic": "toxic on a named server port"}
"""For a kind whose name alone misleads.  Toxiproxy also carries faults of links, and these have their own names."""
NOT_STARTED = "could not run"
NO_EFFECT = "runs had them, but none showed their effect"
ONLY_UNKNOWN = "they took effect only in runs that are unknown"
NO_PEER_MESSAGES = "the nodes sent each other nothing, so faults of the network had nothing to hit"


class LeftOut(msgspec.Struct, frozen=True):
    """A line of LEFT_OUT: what one search could not test, with the reasons."""

    subject: str
    lines: list[str]


class Statement(NamedTuple):
    """A line of the summary, such as "tested: nothing".  It may stand for several longer lines, its `reasons`."""

    topic: str
    words: str = ""
    reasons: tuple[str, ...] = ()

    @property
    def line(self) -> str:
        return f"{self.topic}: {self.words}" if self.words else self.topic

    def lines(self, *, verbose: bool) -> list[str]:
        return list(self.reasons) if verbose and self.reasons else [self.line]


class Omission(NamedTuple):
    """What was left out or `repeated`: its `amount`, such as "3 campaigns", and the `lines` that name them."""

    amount: str
    lines: Sequence[str]
    repeated: bool = False


class Coverage(msgspec.Struct):
    """A set of runs.  It is plain data, because pytest's workers send it to their controller."""

    subjects: set[str] = set()
    runs: dict[str, dict[str, int]] = {}
    """The number of runs, by backend and campaign."""
    unknown: int = 0
    kinds: set[str] = set()
    impossible: dict[str, str | None] = {}
    """For each kind of fault, why none of the backends can inject it; None if one can."""
    fitted: set[str] = set()
    skipped: dict[str, str] = {}
    """The reason, by campaign."""
    retries: list[RetryReason] = []
    exceptions: dict[str, list[str]] = {}
    """The first traceback of each unhandled exception, by its cause."""
    sometimes: dict[str, bool] = {}
    """Whether any run satisfied each assertion that some run should satisfy."""
    actions: dict[str, int] = {}
    """For each action, the number of runs in which it never succeeded."""
    kinds_in_unknown: set[str] = set()
    """The kinds of faults that took effect in unknown runs."""
    silent_runs: int = 0
    """The runs in which the nodes are known to have sent each other nothing."""
    lag_runs: int = 0
    snapshot_runs: int = 0
    """The runs in which a node lagged, and those of them in which it was sent a snapshot."""
    kinds_planned: set[str] = set()
    """The kinds of faults that some run had, with or without an effect."""
    oddities: Oddities = msgspec.field(default_factory=Oddities)
    spared_files: set[str] = set()
    """The files that power losses could not reach."""
    named: bool = False
    """Whether the user has named the campaigns."""
    ignored_keys: list[str] = []
    """The lines that name the keys of a compose project that runs did not honour."""
    protocols: ProtocolUse = msgspec.field(default_factory=ProtocolUse)
    listed: dict[str, PartialFaultCoverage] = {}
    """How far the runs have come in the list of partial faults, by backend."""
    talking_roles: set[RolePair] = set()

    def add(self, campaign: str, where: RunTarget, result: SeedResult) -> None:
        """Count a run."""
        self._use(where)
        runs = self.runs[where.backend]
        runs[campaign] = runs.get(campaign, 0) + 1
        self.retries += [earlier.reason for earlier in result.retried]
        self._add_exceptions(result.exceptions)
        add_sometimes(self.sometimes, result.sometimes)
        self.oddities.merge(result.oddities)
        self.protocols.merge(result.protocols)
        if result.listed is not None:
            self._add_listed(where.backend, result.listed)
        self.talking_roles.update(result.talking_roles or ())
        self.kinds_planned.update(result.kinds_planned)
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
            self._count_actions(dict.fromkeys(result.untested_actions, 1))

    def skip(self, campaign: str, where: RunTarget, reason: str) -> None:
        self._use(where)
        self.skipped.setdefault(campaign, reason)

    def merge(self, other: Coverage) -> None:
        self.subjects |= other.subjects
        for backend, runs in other.runs.items():
            self.runs[backend] = dict(Counter(self.runs.get(backend)) + Counter(runs))
        self.unknown += other.unknown
        self.kinds |= other.kinds
        self.kinds_in_unknown |= other.kinds_in_unknown
        self.kinds_planned |= other.kinds_planned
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
            self._add_listed(backend, tally)
        self.talking_roles |= other.talking_roles
        self._count_actions(other.actions)
        self._allow(other.impossible)

    def lines(self, others: Sequence[Omission] = (), *, verbose: bool = True) -> list[str]:
        """Return the summary.  The first line begins with "tested: ".  Without `verbose`, omissions are counted."""
        if verbose:
            return [*(finding.line for finding in self.findings()), *self.details(others)]
        return [statement.line for statement in self.statements(others)]

    def statements(self, others: Sequence[Omission] = ()) -> list[Statement]:
        """Return the summary as data.  The first statement says what was tested."""
        left_out = self.left_out(others)
        return [*self.findings(), *([left_out] if left_out else [])]

    def findings(self) -> list[Statement]:
        """Return what was tested, and what a user must know although it has failed no run."""
        statements = [self._tested(), self._effective_faults()]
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
            statements.append(Statement("faults not tested", f"{_fault_words(only_unknown)}: {ONLY_UNKNOWN}"))
        if actions := self._actions_without_success():
            statements.append(Statement("actions not tested", f"{', '.join(actions)}: none succeeded"))
        statements += [Statement(topic, words) for topic, words in self.oddities.findings()]
        if not_started := self._skipped_by_reason().get(NOT_STARTED):
            statements.append(Statement(NOT_STARTED, abbreviate_names(not_started)))
        if self._shows_skips:
            statements += self._skips()
        statements += map(Statement, never_satisfied(self.sometimes))
        statements += map(Statement, first_tracebacks(list(self.exceptions.values())))
        return statements

    def left_out(self, others: Sequence[Omission] = (), *, report: str = "", hint: bool = True) -> Statement | None:
        """Return the one statement that counts what was not tested or was repeated, with `others`.

        Its reasons name each.  `report` is a command that shows these reasons, too.  Without `hint`, the
        statement does not say how to see them.
        """
        omissions = self._omissions(others)
        if not omissions:
            return None
        untested = [omission.amount for omission in omissions if not omission.repeated]
        repeated = [omission.amount for omission in omissions if omission.repeated]
        parts = [", ".join(untested)] if untested else []
        if repeated:
            parts.append(f"{REPEATED}: {', '.join(repeated)}" if untested else ", ".join(repeated))
        if hint:
            parts.append(f"--verbose and `{report}` name them" if report else "--verbose names them")
        return Statement(NOT_TESTED if untested else REPEATED, "; ".join(parts), tuple(self.details(others)))

    def details(self, others: Sequence[Omission] = ()) -> list[str]:
        """Return the lines that name all that was not tested or was repeated."""
        return [*self._background(), *(line for omission in self._omissions(others) for line in omission.lines)]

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
        words = _fault_words(self.kinds) or "none"
        if self.kinds_in_unknown - self.kinds:
            words += " (without the unknown runs)"
        return Statement("faults that took effect", words)

    def _omissions(self, others: Sequence[Omission]) -> list[Omission]:
        omissions = []
        by_reason = self._skipped_by_reason()
        by_reason.pop(NOT_STARTED, None)
        if by_reason and not self._shows_skips:
            campaigns = f"{_count(sum(map(len, by_reason.values())), 'campaign')} that cannot apply here"
            lines = [f"skipped {', '.join(names)}: {reason}" for reason, names in by_reason.items()]
            omissions.append(Omission(campaigns, lines))
        omissions += others
        if without_effect := self.kinds_planned - self.kinds - self.kinds_in_unknown:
            count = f"{_count(len(without_effect), 'kind')} of fault that had no effect"
            omissions.append(Omission(count, [f"faults not tested: {_fault_words(without_effect)}: {NO_EFFECT}"]))
        if self.retries:
            by_retry = Counter(self.retries)
            lines = [f"retries: {count}, because {RETRY_MESSAGES[retry]}" for retry, count in by_retry.items()]
            omissions.append(Omission(_count(len(self.retries), "run"), lines, repeated=True))
        return omissions

    def _background(self) -> list[str]:
        """Return the lines about the faults that no run had, and about fitting.  The short summary omits them."""
        in_runs = self.kinds_planned | self.kinds | self.kinds_in_unknown
        reasons = {kind: for_any_kind(reason or "", kind) for kind, reason in self.impossible.items()}
        by_reason = _by_reason(reasons, but=in_runs)
        lines = []
        if not_drawn := by_reason.pop("", []):
            lines.append(f"faults that no run had: {_fault_words(not_drawn)}")
        lines += [f"faults not possible here: {_fault_words(kinds)}: {reason}" for reason, kinds in by_reason.items()]
        if self.fitted:
            lines.append(f"fitted to the subject or the backend: {_count(len(self.fitted), 'campaign')}")
        return lines

    @property
    def _shows_skips(self) -> bool:
        """A count is too little if the user has named the campaigns, or if nothing has run."""
        return self.named or not self.all_runs()

    def _skips(self) -> list[Statement]:
        by_reason = self._skipped_by_reason()
        by_reason.pop(NOT_STARTED, None)
        return [Statement(f"skipped {abbreviate_names(names)}", reason) for reason, names in by_reason.items()]

    def _skipped_by_reason(self) -> dict[str, list[str]]:
        ran = {campaign for runs in self.runs.values() for campaign in runs}
        return _by_reason(self.skipped, but=ran)

    def all_runs(self) -> int:
        return sum(sum(runs.values()) for runs in self.runs.values())

    def _actions_without_success(self) -> list[str]:
        decided_runs = self.all_runs() - self.unknown
        return sorted(action for action, runs in self.actions.items() if runs >= decided_runs)

    def store(self, store: Path, others: Sequence[Omission] = ()) -> None:
        """Keep the names of what was left out for the report.  The runs name a store that cannot be written."""
        if self.skipped or self._omissions(others):
            lines = self.details(others)
            if self._shows_skips:
                lines += [skip.line for skip in self._skips()]
            with suppress(OSError):
                append_line(store / LEFT_OUT, LeftOut(" and ".join(sorted(self.subjects)), lines))

    def _count_actions(self, actions: dict[str, int]) -> None:
        self.actions = dict(Counter(self.actions) + Counter(actions))

    def _add_listed(self, backend: str, tally: PartialFaultCoverage) -> None:
        """The numbers of another cluster mean other cases, so only the first cluster of a backend counts."""
        known = self.listed.setdefault(backend, PartialFaultCoverage(tally.cluster))
        if known.cluster == tally.cluster:
            known.merge(tally)

    def _add_ignored_keys(self, lines: list[str]) -> None:
        self.ignored_keys += [line for line in lines if line not in self.ignored_keys]

    def _add_exceptions(self, exceptions: dict[str, list[str]]) -> None:
        for cause, traceback in exceptions.items():
            if len(self.exceptions) < EXCEPTIONS_MAX:
                self.exceptions.setdefault(cause, traceback)

    def allow(self, backend: str, impossible: Support) -> None:
        """Note the kinds of faults that a dask worker can inject.  This machine is then not asked about `backend`."""
        self.runs.setdefault(backend, {})
        self._allow(impossible)

    def _use(self, where: RunTarget) -> None:
        self.subjects.add(where.subject.name)
        if where.backend not in self.runs:
            self.runs[where.backend] = {}
            self._allow(fault_support(where))

    def _allow(self, impossible: Support) -> None:
        for kind, reason in impossible.items():
            if reason:
                self.impossible.setdefault(kind, reason)
            else:  # one backend that can inject the fault is enough
                self.impossible[kind] = None


def _fault_words(kinds: Iterable[str]) -> str:
    return ", ".join(FAULT_WORDS.get(kind, kind) for kind in sorted(kinds))


def lines_by_reason(reasons: dict[str, str], *, but: Iterable[str] = ()) -> list[str]:
    """Return a line for each reason in `reasons`, with the first of its campaigns: "a, b, c, d and 2 more: reason"."""
    return [f"{abbreviate_names(names)}: {reason}" for reason, names in _by_reason(reasons, but=set(but)).items()]


def abbreviate_names(names: list[str]) -> str:
    more = f" and {len(names) - NAMES_SHOWN} more" if len(names) > NAMES_SHOWN else ""
    return f"{', '.join(names[:NAMES_SHOWN])}{more}"


def _by_reason(reasons: dict[str, str], *, but: Iterable[str]) -> dict[str, list[str]]:
    groups: dict[str, list[str]] = {}
    for name in sorted(reasons.keys() - but):
        groups.setdefault(reasons[name], []).append(name)
    return groups


def _count(number: int, noun: str) -> str:
    return f"{number} {noun}{'' if number == 1 else 's'}"
