"""Joins the stores of several searches into one store, with one ledger.  `conclude` then judges them as one search.

The result is unknown unless the stores belong together: each search has ended, all have tested the same code, and each
shard is there once.  A failure counts in any case.
"""

from __future__ import annotations

import os
import re
import shutil
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

import msgspec

from harness.nightly.latest import LATEST
from harness.nightly.record import NIGHTS
from harness.outcome.ledger import Check, Ledger
from harness.report.stored import run_directories
from harness.run.records.store import COUNTED, PRESENTED, is_store, point_latest, read_verdict
from harness.search.distributed.search_record import SearchRecord, read_record, record_files
from harness.search.distributed.tested_code import differing_names
from harness.search.failures.stored_failures import is_open_failure
from harness.search.scheduling.shard import UNSHARDED
from harness.search.summary.coverage import LEFT_OUT, Coverage, abbreviate_names
from harness.support.errors import BadInput, require

JOINED = "joined"
"""The folder of the joined sweeps in a store."""


class Found(NamedTuple):
    """The record of a search, and the `store` in which it lies now."""

    store: Path
    record: SearchRecord

    def __str__(self) -> str:
        shard = self.record.shard.label
        return f"shard {shard} in {self.store}" if shard else str(self.store)


class Stores(NamedTuple):
    """`problems` has a line for each reason why they cannot pass as one search."""

    folders: list[Path]
    searches: list[Found]
    problems: list[str]


def find_stores(paths: Sequence[Path], *, but: Path | None = None) -> Stores:
    """Return the stores at or below `paths`.  Of a folder of nightly runs, only the latest counts.  Raises BadInput."""
    stores = Stores([], [], [])
    seen = {but.resolve()} if but is not None else set()
    for path in paths:
        require(path.is_dir(), str(path), "", "is not a directory with stored runs")
        for store in _stores_below(path, stores.problems):
            if store.resolve() not in seen:
                seen.add(store.resolve())
                _add_store(store, stores)
    stores.searches.sort(key=lambda found: found.record.shard)
    stores.problems.extend(_problems_of(stores.searches))
    return stores


def _stores_below(folder: Path, problems: list[str]) -> Iterator[Path]:
    if (folder / NIGHTS).is_file():
        if (folder / LATEST).is_dir():
            yield folder / LATEST
        else:
            problems.append(f"the last nightly run in {folder} did not end")
    elif is_store(folder):
        yield folder
    else:
        with suppress(OSError):
            for entry in sorted(folder.iterdir()):
                if entry.is_dir() and not entry.is_symlink():
                    yield from _stores_below(entry, problems)


def _add_store(store: Path, stores: Stores) -> None:
    stores.folders.append(store)
    files = record_files(store)
    if not files:
        stores.problems.append(f"{store} has runs, but no record of a sweep or a nightly run")
    for file in files:
        try:
            stores.searches.append(Found(store, read_record(file)))
        except BadInput as error:
            stores.problems.append(str(error))


def _problems_of(searches: Sequence[Found]) -> Iterator[str]:
    ended = [found for found in searches if found.record.has_ended]
    yield from (f"{found} was interrupted" for found in ended if found.record.ledger.interrupted)
    yield from (f"{found} did not end" for found in searches if not found.record.has_ended)
    for found in ended[1:]:
        if names := _other_code(ended[0].record, found.record):
            yield f"{found} has tested other code than {ended[0]}: {abbreviate_names(names)}"
    divided = defaultdict(list)
    for found in searches:
        if found.record.shard.label:
            divided[found.record.shard.of, found.record.backend].append(found)
    for shards in divided.values():
        yield from _problems_of_shards(shards)


def _other_code(first: SearchRecord, second: SearchRecord) -> list[str]:
    """A file that only one has may be the output of a job.  A module is none."""
    only_in_one = first.files.keys() ^ second.files.keys()
    modules = sorted(name for name in only_in_one if name.endswith(".py"))
    return [*differing_names(first.files, second.files), *modules] or differing_names(first.programs, second.programs)


def _problems_of_shards(shards: Sequence[Found]) -> Iterator[str]:
    first = shards[0]
    of = first.record.shard.of
    copies = Counter(found.record.shard.number for found in shards)
    if missing := [f"{number}/{of}" for number in range(1, of + 1) if number not in copies]:
        yield f"missing shards: {abbreviate_names(missing)}"
    if doubled := [f"{number}/{of}" for number, count in copies.items() if count > 1]:
        yield f"shards that are there more than once: {abbreviate_names(doubled)}"
    for found in shards[1:]:
        for option in differing_names(first.record.options, found.record.options):
            values = f"{found.record.options[option]} and {first.record.options[option]}"
            yield f"{found} and {first} differ in {option}: {values}"


def joined_record(stores: Stores, into: Path) -> SearchRecord:
    """Return the record of all searches as one, with paths into the store `into`.  Raises BadInput."""
    subjects = list(dict.fromkeys(found.record.subject for found in stores.searches))
    require(
        len(subjects) <= 1,
        "join",
        "",
        f"the stores are of several subjects: {abbreviate_names(subjects)}; join those of each",
    )
    ledger, coverage = Ledger(), Coverage()
    for found in stores.searches:
        record = moved_into(into, found.record)
        ledger.merge(record.ledger)
        coverage.merge(record.coverage)
        coverage.named |= record.coverage.named
    ledger.interrupted = False  # that is one of the problems, and must not become the exit code of `join`
    ledger.mismatches += stores.problems
    ledger.checks += _failures_without_a_search(stores, into)
    return SearchRecord(
        subject=next(iter(subjects), ""),
        store=str(into),
        shard=UNSHARDED,
        has_ended=True,
        seconds=sum(found.record.seconds for found in stores.searches),
        files=next((found.record.files for found in stores.searches), {}),
        programs=next((found.record.programs for found in stores.searches), {}),
        ledger=ledger,
        coverage=coverage,
        is_joined=True,
    )


def moved_into(store: Path, record: SearchRecord) -> SearchRecord:
    """Return the record as if its runs lay in `store`."""
    before, after = (msgspec.json.encode(f"{folder}/")[1:-1] for folder in (record.store, store))
    at_start_of_path = re.compile(rb"(?<![\w./-])" + re.escape(before))
    text = at_start_of_path.sub(lambda _: after, msgspec.json.encode(record))
    return msgspec.json.decode(text, type=SearchRecord)


def _failures_without_a_search(stores: Stores, into: Path) -> Iterator[Check]:
    """A store may have the failure of an earlier command, or of a search that was killed.  The report shows it, too."""
    with_failure = {found.store for found in stores.searches if _has_failure(found.record.ledger)}
    for store in sorted(set(stores.folders) - with_failure):
        runs = [run for run in run_directories(store) if _is_invalid(run)]
        if runs:
            yield Check(
                "stored failures", "failed", f"{store} has an open failure; run: {into / runs[0].relative_to(store)}"
            )


def _has_failure(ledger: Ledger) -> bool:
    return ledger.failed_runs > 0 or any(check.result == "failed" for check in ledger.checks)


def _is_invalid(run: Path) -> bool:
    with suppress(BadInput):  # the report names a run that cannot be read
        return is_open_failure(run) and read_verdict(run).validity != "unknown"
    return False


def empty_joined_store(store: Path) -> None:
    """Remove the result of an earlier `join`.  Raises BadInput if the folder is a user's, and OSError."""
    if os.path.lexists(store):
        is_ours = any(read_record(file).is_joined for file in record_files(store))
        require(is_ours, str(store), "", "was not written by `join`; move it, or name another --store")
        shutil.rmtree(store)


def copy_stores(folders: Sequence[Path], into: Path) -> None:
    """Copy the runs, the lines of counted runs, and the files to which a nightly run refers.  Raises OSError."""
    for store in folders:
        for run in run_directories(store):
            copy = into / run.relative_to(store)
            if not copy.exists():  # several jobs may have begun with the same store
                shutil.copytree(run, copy, symlinks=True)
                point_latest(copy)
        for file in store.iterdir():
            if file.is_symlink() or not file.is_file() or file.name in (LEFT_OUT, PRESENTED):
                continue
            if file.name == COUNTED:
                with file.open("rb") as lines, (into / COUNTED).open("ab") as all_lines:
                    shutil.copyfileobj(lines, all_lines)
                    all_lines.write(b"\n")  # its last line may be torn
            elif not (into / file.name).exists():
                shutil.copy(file, into)
