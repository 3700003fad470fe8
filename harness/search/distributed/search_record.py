"""Writes and reads the record that a sweep or a nightly run leaves in its store, for `knhk join` and the report.

With `--shard N/M`, M machines each run one *shard* of a search, and `knhk join` later combines their stores into one
result.  For that it needs each shard's *ledger* (what its runs have shown), and digests of the code that it has tested.

The record is written when the search begins, and again when it ends.  So a job that was killed leaves a record that
says so, and not the record of an earlier search.  Each shard has its own file, such as 2-of-4.json, because several
shards may share a store.
"""

from __future__ import annotations

import time
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

import msgspec

from harness.outcome.ledger import Ledger
from harness.plan.reading import decode, read_bytes
from harness.run.records.header import subject_entry
from harness.run.records.store import SEARCHES
from harness.search.distributed import tested_code
from harness.search.distributed.project_files import Campaigns
from harness.search.distributed.tested_code import Digests
from harness.search.scheduling.shard import Shard
from harness.search.summary.coverage import Coverage
from harness.subjects.subject import Subject
from harness.support.errors import require

FORMAT = 1
"""The version of the record's format."""


class SearchRecord(msgspec.Struct, kw_only=True):
    """The record of one shard of a search.  A search without `--shard` is shard 1 of 1.  The names are stored keys."""

    format: int = FORMAT
    subject: str
    store: str
    """The store's folder, as the command has named it.  The paths in `ledger` begin with this."""
    shard: Shard
    backend: str = ""
    options: dict[str, str] = {}
    """The options that must be equal for all shards of a search."""
    has_ended: bool = False
    """False while the search runs, or if it was killed.  The fields below are then empty."""
    seconds: float = 0.0
    files: Digests = {}
    """The digests of the project's files."""
    programs: Digests = {}
    """The digests of the harness, and of the installed programs that the nodes have run."""
    ledger: Ledger = msgspec.field(default_factory=Ledger)
    coverage: Coverage = msgspec.field(default_factory=Coverage)
    night: dict[str, object] | None = None
    """For a nightly run, its line in nights.jsonl."""
    is_joined: bool = False
    """Whether `knhk join` has made this record from those of several shards."""


class SearchRecorder:
    """Writes the record of one search: once when it is created, and again in `end`.

    It ignores errors in writing, because the search's runs already report a store that cannot be written.
    """

    def __init__(
        self, store: Path, subject: Subject, shard: Shard, *, backend: str, options: Mapping[str, object]
    ) -> None:
        self._store, self._begun = store, time.monotonic()
        name, file = subject_entry(subject).identity
        self._record = SearchRecord(
            subject=f"{name} ({file})" if file else name,
            store=str(store),
            shard=shard,
            backend=backend,
            options={option: str(value) for option, value in options.items()},
        )
        with suppress(OSError):
            _remove_other_searches(store, shard)
            write_record(store, self._record)

    def end(
        self, ledger: Ledger, coverage: Coverage, campaigns: Campaigns, *, night: dict[str, object] | None = None
    ) -> None:
        """Write the complete record, with the results and the digests of the tested code."""
        record = self._record
        record.has_ended = True
        record.seconds = time.monotonic() - self._begun
        record.ledger, record.coverage, record.night = ledger, coverage, night
        record.files = tested_code.source_digests(campaigns)
        record.programs = tested_code.harness_digests()
        for backend in dict.fromkeys(where.backend for _, where in campaigns):
            if coverage.runs.get(backend):  # the programs of a backend without runs may not even be installed
                record.programs |= tested_code.program_digests(campaigns, backend)
        with suppress(OSError):
            write_record(self._store, record)


def write_record(store: Path, record: SearchRecord) -> None:
    """Write a record into the store, atomically.  Raises OSError."""
    path = _record_path(store, record.shard)
    path.parent.mkdir(parents=True, exist_ok=True)
    draft = path.with_suffix(".partial")
    draft.write_bytes(msgspec.json.encode(record) + b"\n")
    draft.replace(path)


def remove_record(store: Path, shard: Shard) -> None:
    """Remove the record that an earlier search has left for this shard.

    A command calls this first.  Otherwise a sweep that cannot even read its subject would leave the earlier result.
    """
    with suppress(OSError):
        _remove_other_searches(store, shard)
        _record_path(store, shard).unlink()


def _record_path(store: Path, shard: Shard) -> Path:
    return store / SEARCHES / f"{shard.number}-of-{shard.of}.json"


def _remove_other_searches(store: Path, shard: Shard) -> None:
    """Remove the records with another number of shards, because these cannot belong to the same search."""
    for path in record_files(store):
        if not path.name.endswith(f"-of-{shard.of}.json"):
            path.unlink()


def record_files(store: Path) -> list[Path]:
    """Return the files of all records in a store."""
    return sorted((store / SEARCHES).glob("[0-9]*-of-[0-9]*.json"))


def read_record(path: Path) -> SearchRecord:
    """Read and validate a record.  Raises BadInput."""
    record = decode(
        read_bytes(path), SearchRecord, msgspec.json.decode, source=str(path), kind="the record of a search"
    )
    require(record.format == FORMAT, str(path), "format", f"is {record.format}; a newer knhk has written it")
    require(1 <= record.shard.number <= record.shard.of, str(path), "shard", f"{record.shard} is no shard")
    return record
