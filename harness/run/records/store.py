"""Stores runs in store/<campaign>/<time>-<seed>/, with plan.json, history.jsonl and verdict.json.

A run on real nodes also has drift.json, histogram logs in ticks/, and the nodes' files in nodes/.  The history is
written during the run, and can be read after a crash.  The plan and the verdict are written whole or not at all.  The
link `latest` beside the runs points at the newest.  An invalid simulated run also has trace-hash.txt, and may have
messages.json.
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
_RUN = re.compile(r"\d{8}T\d{6}\.\d{6}Z-(\d+)")
_UNSAFE = re.compile(r"[^A-Za-z0-9._-]+")


RetryReason = Literal["outside-load", "anomaly-not-shown", "neighbours"]
RETRY_MESSAGES: dict[RetryReason, str] = {
    "outside-load": "load from outside the run made the nodes late",
    "anomaly-not-shown": "the expected anomaly did not show",
    "neighbours": "other runs on the machine may have made the nodes late",
}


class Retried(msgspec.Struct, frozen=True):
    """retried.json: this run was try `number` of its plan, from 1, and another try followed for `reason`."""

    number: int
    reason: RetryReason


class RunDirectory:
    """The directory of one run.  The constructor makes it.  Raises BadInput if that fails.

    A file that cannot be written later does not change the verdict.  `unstored` names the first such file and the
    reason.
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
        new = cls(store / safe_name(campaign) / f"{stamp()}-{seed}")
        try:
            point_latest(new.path)
        except OSError as error:
            new._lacks(LATEST, error.strerror)
        return new

    def write_plan(self, plan: Plan) -> None:
        self._write_whole(PLAN, encode_plan(plan))

    def open_history(self) -> TextIO | None:
        """Return a stream to history.jsonl; None if the file cannot be written."""
        try:
            return (self.path / HISTORY).open("w", encoding="utf-8", buffering=1 << 16)
        except OSError as error:
            self._lacks(HISTORY, error.strerror)
            return None

    def finish(self, verdict: Verdict, drift: Drift | None, unwritten: str | None) -> None:
        """Write verdict.json and drift.json.  The drift is how late the plan was carried out.

        `unwritten` is the reason if the history is incomplete.
        """
        if unwritten is not None:
            self._lacks(HISTORY, unwritten)
        self._write_whole(VERDICT, msgspec.json.format(msgspec.json.encode(verdict), indent=1) + b"\n")
        if drift is not None:
            self._write_whole(DRIFT, msgspec.json.format(msgspec.json.encode(drift), indent=1) + b"\n")

    def write_messages(self, messages: Messages) -> None:
        self._write_whole(MESSAGES, msgspec.json.encode(messages) + b"\n")

    def write_trace_hash(self, verdict: Verdict, trace_hash: str | None) -> None:
        """Only a failure needs it: a replay that passes with another trace has not shown a repair."""
        if trace_hash and verdict.validity == "invalid":
            self._write_whole(TRACE_HASH, f"{trace_hash}\n".encode())

    def mark_retried(self, retried: Retried) -> None:
        self._write_whole(RETRIED, msgspec.json.encode(retried) + b"\n")

    def write_histogram_logs(self, logs: dict[str, str]) -> None:
        """Write each log to ticks/ under its name."""
        for name, text in logs.items():
            self._write_whole(f"{TICKS}/{name}", text.encode())

    def write_latency_log(self, text: str) -> None:
        self._write_whole(LATENCY, text.encode())

    def write_log(self, lines: list[str]) -> None:
        """Write what the nodes' programs have logged, if anything."""
        if lines:
            self._write_whole(LOG, "\n".join([*lines, ""]).encode(errors="replace"))

    def nodes(self) -> Path:
        """Return the directory for the logs and databases of real nodes."""
        return self.path / NODES

    def _write_whole(self, name: str, data: bytes) -> None:
        partial = self.path / f"{name}.partial"
        try:
            partial.parent.mkdir(exist_ok=True)
            partial.write_bytes(data)
            partial.replace(self.path / name)
        except OSError as error:
            with suppress(OSError):
                partial.unlink(missing_ok=True)
            self._lacks(name, error.strerror)

    def _lacks(self, name: str, why: str | None) -> None:
        self.unstored = self.unstored or f"{self.path / name}: cannot be written: {why}"


def stamp() -> str:
    """Return the time as the name of a run's directory has it.  Such texts sort by time."""
    now = datetime.fromtimestamp(time.time(), UTC)  # freezegun would stop `datetime.now` for us, too
    return now.strftime("%Y%m%dT%H%M%S.%fZ")


def point_latest(run: Path) -> None:
    """Let the link `latest` beside `run` point at it.  Raises OSError."""
    link = run.parent / LATEST
    if link.exists() and not link.is_symlink():
        return  # not our link: a CI artifact has a copy of the run here
    fresh = run.parent / f".{LATEST}.{os.getpid()}"
    fresh.unlink(missing_ok=True)
    fresh.symlink_to(run.name)
    fresh.replace(link)


def mark_retried(run: Path, retried: Retried) -> None:
    """Note in a stored run that another try followed.  Without the note, the report shows the try as a run."""
    with suppress(OSError):
        (run / RETRIED).write_bytes(msgspec.json.encode(retried) + b"\n")


def is_store(folder: Path) -> bool:
    """Whether a search or a run has written into `folder`."""
    has_record = any(folder.glob(f"{SEARCHES}/[0-9]*-of-[0-9]*.json"))
    return has_record or os.access(folder / COUNTED, os.F_OK) or any(folder.glob(f"*/[0-9]*T*Z-*/{PLAN}"))


def safe_name(campaign: str) -> str:
    """Return a name that a file can have."""
    return _UNSAFE.sub("_", campaign).strip(".") or "campaign"


def remove_run(path: Path) -> None:
    """Remove the directory of a run.  `latest` then points at the newest one that is left."""
    rmtree(path, ignore_errors=True)
    link = path.parent / LATEST
    with suppress(OSError):
        if link.is_symlink() and not link.exists():
            link.unlink()
            left = [one.name for one in path.parent.iterdir() if _RUN.fullmatch(one.name)]
            if left:
                link.symlink_to(max(left))
            else:
                path.parent.rmdir()


class Counted(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A run that is not stored: it has passed, or a stored run with this `fingerprint` shows the same failure.

    `figures` and `unmet` are those of `harness.run.records.figures`, and `latencies` those of
    `harness.run.records.latencies`.  `subject` is None in lines of 5ee419d.
    `untested` names the checkers and actions that the run did not test.  It is None in lines of 3c86468 and before.
    `transport` is empty if the nodes used none of ours.  It is None in lines of 249b50c and before.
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
    """presented.json: the failure with which a sweep ended, as a path in the store, and the `stamp` of that moment.

    `run` is empty if the sweep has passed.
    """

    run: str
    at: str


def note_presented(store: Path, run: Path | None) -> None:
    """Note the failure that a sweep has printed, so that `show` explains the same one.  None means that it passed."""
    presented = Presented(f"{run.parent.name}/{run.name}" if run else "", stamp())
    with suppress(OSError):  # without the note, `show` takes the newest failure
        (store / PRESENTED).write_bytes(msgspec.json.encode(presented) + b"\n")


def passed_since(store: Path, failure: Path) -> bool:
    """Whether the last sweep has passed, and came after `failure`."""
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
    """The fields of `Counted` that a sweep needs at its start.  The others would take most of the time."""

    campaign: str
    seed: int
    fingerprint: str = ""


class SeedsRun:
    """The seeds that have a verdict in `store`.  The next sweep leaves them out.  Raises BadInput.

    With `open_failures`, a seed that was counted as a duplicate is among them only if its fingerprint is one of these.
    """

    def __init__(self, store: Path, open_failures: Collection[str] | None = None) -> None:
        self._store = store
        self._counted: dict[str, set[int]] = defaultdict(set)
        for run in each_line(store / COUNTED, _CountedSeed):
            if not run.fingerprint or open_failures is None or run.fingerprint in open_failures:
                self._counted[run.campaign].add(run.seed)

    def of(self, campaign: str) -> set[int]:
        stored = (self._store / safe_name(campaign)).glob(f"*-*/{VERDICT}")
        return self._counted[campaign] | {
            int(found[1]) for path in stored if (found := _RUN.fullmatch(path.parent.name))
        }


def seeds_run(store: Path, campaign: str, open_failures: Collection[str] | None = None) -> set[int]:
    """Return the `SeedsRun` of one campaign."""
    return SeedsRun(store, open_failures).of(campaign)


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
    """For a schedule, which is of use without its messages.  `show` and the run's page report a damaged record."""
    with suppress(BadInput):
        return read_messages(run) if run is not None else None
    return None


def read_trace_hash(run: Path) -> str | None:
    """Return None for a run that is not invalid, one on real nodes, and one from before 0.7.0."""
    with suppress(OSError):
        return (run / TRACE_HASH).read_text(encoding="ascii", errors="replace").strip() or None
    return None


def read_verdict(run: Path) -> Verdict:
    """Read the verdict of a stored run.  Raises BadInput."""
    return read_verdict_file(find(run, VERDICT))


def read_verdict_file(path: Path) -> Verdict:
    """Read the file of a verdict, of any release.  Raises BadInput."""
    stored = read_bytes(path)
    verdict = decode(stored, Verdict, msgspec.json.decode, source=str(path), kind="a verdict")
    return old_verdicts.with_data(verdict) if old_verdicts.is_old(stored) else verdict
