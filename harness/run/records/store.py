"""Writes and reads the *store*, the folder that keeps the results of runs.

    store/
        counted.jsonl             one line for each run that is counted, but has no directory
        presented.json            the failure that the last sweep has printed
        searches/                 the record of the last search
        CAMPAIGN/
            latest                a link to the newest run
            TIME-SEED/            one run
                plan.json, history.jsonl, verdict.json
                latency.hlog      the latencies of the clients' requests
                log.txt           what the nodes' programs have logged, if anything
                retried.json      if another attempt followed this one
                drift.json        real nodes: how late the plan was carried out
                nodes/, ticks/    real nodes: their files, and their histogram logs
                trace-hash.txt    an invalid simulated run: the hash that a replay should have
                messages.json     an invalid simulated run: the messages between its nodes, if they were recorded

`RunDirectory` writes one run.  The history is written during the run, so it can be read after a crash.  Its other files
are written atomically.  The functions below serve the commands, searches and reports that use a store.
"""

from __future__ import annotations

import os
import re
import time
from collections import defaultdict
from collections.abc import Collection
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path
from shutil import rmtree
from typing import Literal, Self, TextIO

import msgspec

from checkers.history import SubjectEntry
from checkers.verdict import Verdict
from harness.backends.backend import Drift
from harness.backends.simulator.messages import Messages
from harness.plan.plan import Plan, encode_plan
from harness.plan.reading import append_line, decode, each_line, read_bytes
from harness.run.records import old_verdicts
from harness.support.errors import BadInput

PLAN = "plan.json"
HISTORY = "history.jsonl"
VERDICT = "verdict.json"
MESSAGES = "messages.json"
DRIFT = "drift.json"
RETRIED = "retried.json"
NODES = "nodes"
LATENCY = "latency.hlog"
LOG = "log.txt"
TICKS = "ticks"
LATEST = "latest"
COUNTED = "counted.jsonl"
TRACE_HASH = "trace-hash.txt"
PRESENTED = "presented.json"
SEARCHES = "searches"
"""The folder with the record of the last search: see `harness.search.distributed.search_record`."""
_RUN_NAME = re.compile(r"\d{8}T\d{6}\.\d{6}Z-(\d+)")
"""The name of a run's directory.  The group is the seed."""
_UNSAFE_CHARACTERS = re.compile(r"[^A-Za-z0-9._-]+")


RetryReason = Literal["outside-load", "anomaly-not-shown", "neighbours"]
"""Why a run on real nodes was retried.  RETRY_MESSAGES has the text for each reason."""
RETRY_MESSAGES: dict[RetryReason, str] = {
    "outside-load": "load from outside the run made the nodes late",
    "anomaly-not-shown": "the expected anomaly did not show",
    "neighbours": "other runs on the machine may have made the nodes late",
}


class Retried(msgspec.Struct, frozen=True):
    """The content of retried.json: this run was attempt `number`, counted from 1, and was retried for `reason`."""

    number: int
    reason: RetryReason


class RunDirectory:
    """Writes the files of one run.  The constructor creates the directory, and raises BadInput if it cannot.

    The other methods raise nothing, so that the user gets the verdict even on a full disk.  Instead, `unstored` names
    the first file that could not be written, and the reason.
    """

    def __init__(self, path: Path) -> None:
        self.path = path
        self.unstored: str | None = None
        try:
            path.mkdir(parents=True)
        except OSError as error:
            raise BadInput(str(path), "", f"the store cannot be written: {error.strerror}") from None

    @classmethod
    def in_store(cls, store: Path, campaign: str, seed: int) -> Self:
        """Make a new directory for a run with this seed, and let the link `latest` point to it."""
        directory = cls(store / safe_name(campaign) / f"{stamp()}-{seed}")
        try:
            point_latest(directory.path)
        except OSError as error:
            directory._note_unstored(LATEST, error.strerror)
        return directory

    def write_plan(self, plan: Plan) -> None:
        self._write_atomically(PLAN, encode_plan(plan))

    def open_history(self) -> TextIO | None:
        """Return a stream to history.jsonl; None if the file cannot be written."""
        try:
            return (self.path / HISTORY).open("w", encoding="utf-8", buffering=1 << 16)
        except OSError as error:
            self._note_unstored(HISTORY, error.strerror)
            return None

    def finish(self, verdict: Verdict, drift: Drift | None, unwritten: str | None) -> None:
        """Write verdict.json, and drift.json if there is a `drift`.

        If the history could not be written completely, `unwritten` is the reason.
        """
        if unwritten is not None:
            self._note_unstored(HISTORY, unwritten)
        self._write_atomically(VERDICT, msgspec.json.format(msgspec.json.encode(verdict), indent=1) + b"\n")
        if drift is not None:
            self._write_atomically(DRIFT, msgspec.json.format(msgspec.json.encode(drift), indent=1) + b"\n")

    def write_messages(self, messages: Messages) -> None:
        self._write_atomically(MESSAGES, msgspec.json.encode(messages) + b"\n")

    def write_trace_hash(self, verdict: Verdict, trace_hash: str | None) -> None:
        """Write the trace hash, if the run is invalid.

        A later replay compares its own hash with it.  If the replay passes with another trace, that does not prove a
        fix.
        """
        if trace_hash and verdict.validity == "invalid":
            self._write_atomically(TRACE_HASH, f"{trace_hash}\n".encode())

    def mark_retried(self, retried: Retried) -> None:
        self._write_atomically(RETRIED, msgspec.json.encode(retried) + b"\n")

    def write_histogram_logs(self, logs: dict[str, str]) -> None:
        """Write each log to ticks/ under its name."""
        for name, text in logs.items():
            self._write_atomically(f"{TICKS}/{name}", text.encode())

    def write_latency_log(self, text: str) -> None:
        self._write_atomically(LATENCY, text.encode())

    def write_log(self, lines: list[str]) -> None:
        """Write what the nodes' programs have logged, if anything."""
        if lines:
            self._write_atomically(LOG, "\n".join([*lines, ""]).encode(errors="replace"))

    def nodes(self) -> Path:
        """Return the directory for the logs and databases of real nodes."""
        return self.path / NODES

    def _write_atomically(self, name: str, data: bytes) -> None:
        partial = self.path / f"{name}.partial"
        try:
            partial.parent.mkdir(exist_ok=True)
            partial.write_bytes(data)
            partial.replace(self.path / name)
        except OSError as error:
            with suppress(OSError):
                partial.unlink(missing_ok=True)
            self._note_unstored(name, error.strerror)

    def _note_unstored(self, name: str, why: str | None) -> None:
        self.unstored = self.unstored or f"{self.path / name}: cannot be written: {why}"


def stamp() -> str:
    """Return the current time in the form that starts the name of a run's directory.  These texts sort by time."""
    now = datetime.fromtimestamp(time.time(), UTC)  # freezegun would stop `datetime.now` for us, too
    return now.strftime("%Y%m%dT%H%M%S.%fZ")


def point_latest(run: Path) -> None:
    """Let the link `latest` beside `run` point at it.  Raises OSError."""
    link = run.parent / LATEST
    if link.exists() and not link.is_symlink():
        return  # not our link: a CI artifact has a copy of the run here
    temporary = run.parent / f".{LATEST}.{os.getpid()}"
    temporary.unlink(missing_ok=True)
    temporary.symlink_to(run.name)
    temporary.replace(link)


def mark_retried(run: Path, retried: Retried) -> None:
    """Note in a stored run that it was retried.

    If that fails, the report just shows the attempt as a run of its own.
    """
    with suppress(OSError):
        (run / RETRIED).write_bytes(msgspec.json.encode(retried) + b"\n")


def is_store(folder: Path) -> bool:
    """Return whether a search or a run has written into `folder`."""
    has_record = any(folder.glob(f"{SEARCHES}/[0-9]*-of-[0-9]*.json"))
    return has_record or os.access(folder / COUNTED, os.F_OK) or any(folder.glob(f"*/[0-9]*T*Z-*/{PLAN}"))


def safe_name(campaign: str) -> str:
    """Return the campaign's name as a file name, with "_" in place of unsafe characters."""
    return _UNSAFE_CHARACTERS.sub("_", campaign).strip(".") or "campaign"


def remove_run(path: Path) -> None:
    """Remove the directory of a run.  `latest` then points at the newest one that is left."""
    rmtree(path, ignore_errors=True)
    link = path.parent / LATEST
    with suppress(OSError):
        if link.is_symlink() and not link.exists():
            link.unlink()
            remaining = [entry.name for entry in path.parent.iterdir() if _RUN_NAME.fullmatch(entry.name)]
            if remaining:
                link.symlink_to(max(remaining))
            else:
                path.parent.rmdir()


class Counted(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """One line of counted.jsonl: the summary of a run that has no directory.

    A sweep does not keep a run that has passed, or whose failure duplicates a stored run.  In the second case,
    `fingerprint` identifies that failure.

    `figures` has the checkers' main measurements, and `unmet` the checks that did not end as the campaign expects (see
    `harness.run.records.figures`).  `latencies` has encoded histograms (see `harness.run.records.latencies`).
    `untested` names the checkers and actions that the run did not test.  `sometimes` says for each situation that
    should sometimes occur whether it did.  `transport` is empty if the nodes used none of the harness's transports.

    A field that is None was not recorded.
    """

    campaign: str
    backend: str
    seed: int
    virtual_s: float
    wall_s: float = 0.0
    figures: dict[str, float] = {}
    fingerprint: str = ""
    subject: SubjectEntry | None = None
    untested: list[str] | None = None
    sometimes: dict[str, bool] = {}
    transport: str | None = None
    unmet: dict[str, str] = {}
    latencies: dict[str, str] = {}
    accepted: str = ""
    """The file of the accepted bug that the run has shown."""
    trace_hash: str | None = None


def count_run(store: Path, run: Counted) -> str | None:
    """Append one line to counted.jsonl, so that the report can count a run that is not stored.

    Return the reason if the line cannot be written.
    """
    try:
        store.mkdir(parents=True, exist_ok=True)
        append_line(store / COUNTED, run)
    except OSError as error:
        return f"{store / COUNTED}: cannot be written: {error.strerror}"
    return None


class Presented(msgspec.Struct, frozen=True):
    """The content of presented.json: the failure that the last sweep has printed.

    `run` is its path within the store, or empty if the sweep passed.  `at` is the `stamp` of the sweep's end.
    """

    run: str
    at: str


def note_presented(store: Path, run: Path | None) -> None:
    """Note the failure that a sweep has printed, so that `knhk show` explains the same one.

    A `run` of None means that the sweep has passed.
    """
    presented = Presented(f"{run.parent.name}/{run.name}" if run else "", stamp())
    with suppress(OSError):  # without the note, `show` takes the newest failure
        (store / PRESENTED).write_bytes(msgspec.json.encode(presented) + b"\n")


def passed_since(store: Path, failure: Path) -> bool:
    """Return whether the last sweep has passed, and ended after the stored run `failure`."""
    with suppress(OSError, msgspec.DecodeError):
        presented = msgspec.json.decode((store / PRESENTED).read_bytes(), type=Presented)
        return not presented.run and failure.name < presented.at
    return False


def presented_failure(store: Path, *, newest: Path) -> Path | None:
    """Return the invalid run that the last sweep has printed, unless the failure `newest` came after that sweep."""
    with suppress(OSError, msgspec.DecodeError, BadInput):
        presented = msgspec.json.decode((store / PRESENTED).read_bytes(), type=Presented)
        run = store / presented.run
        if presented.run and newest.name < presented.at and read_verdict(run).validity == "invalid":
            return run
    return None


class _CountedSeed(msgspec.Struct, gc=False):
    """The fields of `Counted` that `SeedsRun` needs.  Decoding the other fields would take most of its time."""

    campaign: str
    seed: int
    fingerprint: str = ""


class SeedsRun:
    """The seeds that already have a verdict in `store`, so that the next sweep can skip them.  Raises BadInput.

    `open_failures` has the fingerprints of the failures that are not yet fixed.  If it is given, a seed that was
    counted as a duplicate of any other failure is not included, and so runs again.
    """

    def __init__(self, store: Path, open_failures: Collection[str] | None = None) -> None:
        self._store = store
        self._counted: dict[str, set[int]] = defaultdict(set)
        for run in each_line(store / COUNTED, _CountedSeed):
            if not run.fingerprint or open_failures is None or run.fingerprint in open_failures:
                self._counted[run.campaign].add(run.seed)

    def of(self, campaign: str) -> set[int]:
        """Return the counted and the stored seeds of `campaign`."""
        verdicts = (self._store / safe_name(campaign)).glob(f"*-*/{VERDICT}")
        matches = (_RUN_NAME.fullmatch(path.parent.name) for path in verdicts)
        stored_seeds = {int(match[1]) for match in matches if match}
        return self._counted[campaign] | stored_seeds


def find(path: Path, name: str) -> Path:
    """Return `path` if it is a file, else the file `name` in it.  Raises BadInput if neither exists."""
    found = path / name if path.is_dir() else path
    if path.name == "smallest" and not path.exists() and (path.parent / PLAN).is_file():
        raise BadInput(str(path), "", "does not exist: this run was not shrunk; the command `shrink` does that")
    if not found.is_file():
        raise BadInput(str(path), "", f"is neither a file nor a run's directory with {name}")
    return found


def read_messages(run: Path) -> Messages | None:
    """Return the messages between the nodes; None if the run has no record of them.  Raises BadInput."""
    path = run / MESSAGES
    if not path.is_file():
        return None
    return decode(read_bytes(path), Messages, msgspec.json.decode, source=str(path), kind="a record of messages")


def messages_if_readable(run: Path | None) -> Messages | None:
    """Return the run's messages, or None if they are missing or damaged.

    This is for callers that print a schedule, which is useful without messages.  `knhk show` and the run's page report
    a damaged file.
    """
    with suppress(BadInput):
        return read_messages(run) if run is not None else None
    return None


def read_trace_hash(run: Path) -> str | None:
    """Return the stored trace hash, or None.  Only invalid simulated runs have one."""
    with suppress(OSError):
        return (run / TRACE_HASH).read_text(encoding="ascii", errors="replace").strip() or None
    return None


def read_verdict(run: Path) -> Verdict:
    """Read the verdict of a stored run.  Raises BadInput."""
    return read_verdict_file(find(run, VERDICT))


def read_verdict_file(path: Path) -> Verdict:
    """Read a verdict.json.  Raises BadInput."""
    stored = read_bytes(path)
    verdict = decode(stored, Verdict, msgspec.json.decode, source=str(path), kind="a verdict")
    if old_verdicts.is_old(stored):
        return old_verdicts.with_data(old_verdicts.with_lines(verdict, path.with_name(HISTORY)))
    return verdict
