"""Carries stored runs between the client and a Dask worker, which share no file system.

A failed run goes to the client with its result.  It goes out again to be shrunk, and returns with its schedule.
"""

from __future__ import annotations

import io
import os
from collections.abc import Iterable, Mapping
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple
from zipfile import ZIP_DEFLATED, ZipFile

import msgspec
from msgspec.structs import replace

from harness.outcome.seed_result import SeedResult
from harness.run.records.store import NODES, point_latest
from harness.search.failures.triage import ShrinkResult
from harness.shrink.bookmark import UNFINISHED
from harness.shrink.draft import SMALLEST

SENT_BYTES_MAX = 500_000_000
"""The runs of a batch are sent up to this size.  The largest files of the nodes are left out first."""
TEXTS = (".json", ".jsonl", ".txt")
"""The files of a run in which the harness may have written a path."""

Places = Mapping[str, str]
"""For each beginning of a path on this machine, what stands for it on the other one."""


class SentRun(NamedTuple):
    """`folder` is its path in a store."""

    folder: str
    archive: bytes


class Request(NamedTuple):
    """`call` is a `run_batch` or a `store_and_shrink`, with all arguments by name.  A shrink needs its `run`."""

    call: partial[Any]
    run: SentRun | None = None


class Response(NamedTuple):
    """What a call has returned, and a zip archive of the runs that must be kept."""

    result: list[SeedResult] | ShrinkResult
    archive: bytes


def request_for(call: partial[Any]) -> Request:
    """A shrink needs no files of real nodes."""
    failed: SeedResult | None = call.keywords.get("result")
    if failed is None or failed.kept is None:
        return Request(call)
    run = Path(failed.kept)
    files = [file for file in _files_below(run) if file.relative_to(run).parts[0] != NODES]
    return Request(call, SentRun(f"{run.parent.name}/{run.name}", _archive_of(files, run.parents[1], {})))


def pack_response(result: list[SeedResult] | ShrinkResult, store: Path, places: Places, *, keep_all: bool) -> Response:
    """Pack each run of the worker's `store`, except one that has simply passed."""
    if isinstance(result, ShrinkResult):
        return Response(
            _moved(result, ShrinkResult, places), _archive_of(_files_below(Path(result.directory)), store, places)
        )
    runs = [run if keep_all or _must_be_kept(run) else replace(run, kept=None) for run in result]
    folders = [Path(folder) for run in runs for folder in (run.kept, *(tried.kept for tried in run.retried)) if folder]
    files = [file for folder in folders if folder.is_relative_to(store) for file in _files_below(folder)]
    files, unsent = _within_limit(files, store)
    if unsent:
        runs = [replace(run, unstored=unsent) if run.kept else run for run in runs]
    return Response(_moved(runs, list[SeedResult], places), _archive_of(files, store, places))


def _must_be_kept(run: SeedResult) -> bool:
    return not run.as_expected or bool(run.retried) or run.in_doubt


def _files_below(folder: Path) -> list[Path]:
    files = [Path(parent, name) for parent, _, names in os.walk(folder) for name in names]
    return [file for file in files if file.is_file() and not file.is_symlink()]


def _is_of_a_node(file: Path, store: Path) -> bool:
    return file.relative_to(store).parts[2:3] == (NODES,)  # CAMPAIGN/RUN/nodes/...


def _within_limit(files: list[Path], store: Path) -> tuple[list[Path], str]:
    """Return the files to send, and a line about the others."""
    files = sorted(files, key=lambda file: (_is_of_a_node(file, store), file.stat().st_size))
    bytes_left = SENT_BYTES_MAX
    for count, file in enumerate(files):
        bytes_left -= file.stat().st_size
        if bytes_left < 0:
            limit = f"a worker sends {SENT_BYTES_MAX // 10**6} MB of a run"
            return files[:count], f"{file.relative_to(store)} and larger files: {limit}"
    return files, ""


def _archive_of(files: Iterable[Path], store: Path, places: Places) -> bytes:
    stream = io.BytesIO()
    with ZipFile(stream, "w", ZIP_DEFLATED, compresslevel=1, strict_timestamps=False) as archive:
        for file in files:
            name = file.relative_to(store).as_posix()
            if file.suffix in TEXTS and not _is_of_a_node(file, store):
                archive.writestr(name, _with_places(file.read_bytes(), places))
            else:
                archive.write(file, name)
    return stream.getvalue()


def _with_places(text: bytes, places: Places) -> bytes:
    for here, there in places.items():
        text = text.replace(os.fsencode(here), os.fsencode(there))
    return text


def _moved(result: Any, shape: Any, places: Places) -> Any:
    """Return the result with the other machine's paths in all its texts."""

    def move(value: Any) -> Any:
        if isinstance(value, str):
            return os.fsdecode(_with_places(os.fsencode(value), places))
        if isinstance(value, dict):
            return {move(key): move(entry) for key, entry in value.items()}
        return [move(entry) for entry in value] if isinstance(value, list | tuple) else value

    return msgspec.convert(move(msgspec.to_builtins(result)), shape)


def unpack_runs(archive: bytes, store: Path, places: Places) -> None:
    """Raises OSError."""
    with ZipFile(io.BytesIO(archive)) as files:
        for name in files.namelist():
            file = Path(files.extract(name, store))  # this makes no links, and writes nothing outside of `store`
            if places and file.suffix in TEXTS:
                file.write_bytes(_with_places(file.read_bytes(), places))


def unpack_response(parcel: Response, call: partial[Any]) -> list[SeedResult] | ShrinkResult:
    """Put the runs of `parcel` into the store of `call`, and return its result.  A shrink raises OSError."""
    store, result = call.keywords["store"], parcel.result
    if isinstance(result, ShrinkResult):
        (Path(result.directory) / SMALLEST / UNFINISHED).unlink(missing_ok=True)  # that of an earlier search
        unpack_runs(parcel.archive, store, {})
        return result
    kept = [Path(run.kept) for run in result if run.kept is not None]
    if not kept:
        return result
    try:
        unpack_runs(parcel.archive, store, {})
        for run in kept:
            point_latest(run)
    except OSError as error:
        unstored = f"{error.filename or store}: cannot be written: {error.strerror}"
        return [replace(run, unstored=unstored) for run in result]
    return result
