"""What a search leaves in its store for `knhk join`: its ledger, and which code it has tested.

The record is written when the search begins, and again when it ends.  So a job that was killed leaves one that says so,
and not that of an earlier search.  Each shard has its own file, because several may share a store.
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


class SearchRecord(msgspec.Struct, kw_only=True):
    """`store` is the folder as the command has named it.  The paths in `ledger` begin with it."""

    format: int = FORMAT
    subject: str
    store: str
    shard: Shard
    backend: str = ""
    options: dict[str, str] = {}
    """The options that all shards of a search must share."""
    has_ended: bool = False
    seconds: float = 0.0
    files: Digests = {}
    programs: Digests = {}
    """The code that the search has tested: the project's files, and the harness with all that is installed."""
    ledger: Ledger = msgspec.field(default_factory=Ledger)
    coverage: Coverage = msgspec.field(default_factory=Coverage)
    night: dict[str, object] | None = None
    """The line of a nightly run in nights.jsonl."""
    is_joined: bool = False


class SearchRecorder:
    """Writes the record of one search.  The runs name a store that cannot be written, so this raises nothing."""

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
        record = self._record
        record.has_ended, record.seconds = True, time.monotonic() - self._begun
        record.ledger, record.coverage, record.night = ledger, coverage, night
        record.files, record.programs = tested_code.of_sources(campaigns), tested_code.of_harness()
        for backend in dict.fromkeys(where.backend for _, where in campaigns):
            if coverage.runs.get(backend):  # else its programs may not even be there
                record.programs |= tested_code.of_programs(campaigns, backend)
        with suppress(OSError):
            write_record(self._store, record)


def write_record(store: Path, record: SearchRecord) -> None:
    """Raises OSError."""
    path = _file_of(store, record.shard)
    path.parent.mkdir(parents=True, exist_ok=True)
    partial = path.with_suffix(".partial")
    partial.write_bytes(msgspec.json.encode(record) + b"\n")
    partial.replace(path)


def remove_record(store: Path, shard: Shard) -> None:
    """Call this first.  Else a sweep that cannot even read its subject leaves the result of an earlier one."""
    with suppress(OSError):
        _remove_other_searches(store, shard)
        _file_of(store, shard).unlink()


def _file_of(store: Path, shard: Shard) -> Path:
    return store / SEARCHES / f"{shard.number}-of-{shard.of}.json"


def _remove_other_searches(store: Path, shard: Shard) -> None:
    for path in record_files(store):
        if not path.name.endswith(f"-of-{shard.of}.json"):
            path.unlink()


def record_files(store: Path) -> list[Path]:
    return sorted((store / SEARCHES).glob("[0-9]*-of-[0-9]*.json"))


def read_record(path: Path) -> SearchRecord:
    """Raises BadInput."""
    record = decode(
        read_bytes(path), SearchRecord, msgspec.json.decode, source=str(path), kind="the record of a search"
    )
    require(record.format == FORMAT, str(path), "format", f"is {record.format}; a newer knhk has written it")
    require(1 <= record.shard.number <= record.shard.of, str(path), "shard", f"{record.shard} is no shard")
    return record
