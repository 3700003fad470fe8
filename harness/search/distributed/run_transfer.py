"""Sends stored runs between a Dask worker and the *client*, the machine where the user has typed the command.

The two share no file system.  A worker writes the runs of a job into a temporary store, but the user must find each
failed run in the client's store.  So runs travel as zip archives, together with the jobs and their results:

    client   request_for      wraps a job; a shrink takes the failed run along
    worker   unpack_runs      puts that run into the temporary store
    worker   pack_response    packs the job's result, with its failed runs or the shrunk run
    client   unpack_response  puts those into the client's store

Results and the files of a run contain absolute paths.  The worker translates them in both directions, by a `PathMap`.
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
"""The maximum total size of the runs of one batch of seeds.  The nodes' largest files are the first to be left out."""
TEXT_SUFFIXES = (".json", ".jsonl", ".txt")
"""The files of a run in which the harness may have written a path."""

PathMap = Mapping[str, str]
"""Maps prefixes of paths on one machine to the prefixes that replace them on the other."""


class SentRun(NamedTuple):
    """A stored run as a zip archive."""

    folder: str
    """Its path in a store: CAMPAIGN/RUN."""
    archive: bytes


class Request(NamedTuple):
    """A job on its way to a worker."""

    call: partial[Any]
    """A call of `run_batch` or of `store_and_shrink`, with all arguments by keyword."""
    run: SentRun | None = None
    """For a shrink, the failed run."""


class Response(NamedTuple):
    """What a job has returned, and a zip archive of the runs that the client must store."""

    result: list[SeedResult] | ShrinkResult
    archive: bytes


def request_for(call: partial[Any]) -> Request:
    """Return the request for a job.  A shrink takes its stored run along, except for the nodes' logs and data."""
    failed: SeedResult | None = call.keywords.get("result")
    if failed is None or failed.kept is None:
        return Request(call)
    run = Path(failed.kept)
    store = run.parents[1]
    files = [file for file in _files_below(run) if file.relative_to(run).parts[0] != NODES]
    return Request(call, SentRun(f"{run.parent.name}/{run.name}", _zip_files(files, store, {})))


def pack_response(result: list[SeedResult] | ShrinkResult, store: Path, paths: PathMap, *, keep_all: bool) -> Response:
    """Pack the result of a job, with its runs from the worker's `store`.  Without `keep_all`, omit plain passes."""
    if isinstance(result, ShrinkResult):
        files = _files_below(Path(result.directory))
        return Response(_translate_result(result, ShrinkResult, paths), _zip_files(files, store, paths))
    runs = [run if keep_all or _must_be_kept(run) else replace(run, kept=None) for run in result]
    folders = [folder for run in runs for folder in _folders_of(run) if folder.is_relative_to(store)]
    files, omission = _limit_size([file for folder in folders for file in _files_below(folder)], store)
    if omission:
        runs = [replace(run, unstored=omission) if run.kept else run for run in runs]
    return Response(_translate_result(runs, list[SeedResult], paths), _zip_files(files, store, paths))


def _must_be_kept(run: SeedResult) -> bool:
    """Return whether a run has failed, was retried, or may still be retried."""
    return not run.as_expected or bool(run.retried) or run.in_doubt


def _folders_of(run: SeedResult) -> list[Path]:
    """Return the directories of a run and of its earlier attempts, as far as they are stored."""
    folders = [run.kept, *(attempt.kept for attempt in run.retried)]
    return [Path(folder) for folder in folders if folder]


def _files_below(folder: Path) -> list[Path]:
    """Return the regular files below a folder.  Symbolic links are neither followed nor listed."""
    files = [Path(parent, name) for parent, _, names in os.walk(folder) for name in names]
    return [file for file in files if file.is_file() and not file.is_symlink()]


def _is_node_file(file: Path, store: Path) -> bool:
    """Return whether a real node has written the file, which then lies in CAMPAIGN/RUN/nodes/."""
    return file.relative_to(store).parts[2:3] == (NODES,)


def _limit_size(files: list[Path], store: Path) -> tuple[list[Path], str]:
    """Return the files that fit into SENT_BYTES_MAX, and a message about the others, or "" if all fit."""
    files = sorted(files, key=lambda file: (_is_node_file(file, store), file.stat().st_size))
    bytes_left = SENT_BYTES_MAX
    for index, file in enumerate(files):
        bytes_left -= file.stat().st_size
        if bytes_left < 0:
            limit = f"a worker sends {SENT_BYTES_MAX // 10**6} MB of a run"
            return files[:index], f"{file.relative_to(store)} and larger files: {limit}"
    return files, ""


def _zip_files(files: Iterable[Path], store: Path, paths: PathMap) -> bytes:
    """Return a zip archive of files in `store`.  The `paths` are translated in the text files that we have written."""
    stream = io.BytesIO()
    with ZipFile(stream, "w", ZIP_DEFLATED, compresslevel=1, strict_timestamps=False) as archive:
        for file in files:
            name = file.relative_to(store).as_posix()
            if file.suffix in TEXT_SUFFIXES and not _is_node_file(file, store):
                archive.writestr(name, _translate_text(file.read_bytes(), paths))
            else:
                archive.write(file, name)
    return stream.getvalue()


def _translate_text(text: bytes, paths: PathMap) -> bytes:
    for old, new in paths.items():
        text = text.replace(os.fsencode(old), os.fsencode(new))
    return text


def _translate_result(result: Any, result_type: Any, paths: PathMap) -> Any:
    """Return a copy of the result, in which the `paths` are translated in each string, however deeply nested."""

    def translate(value: Any) -> Any:
        if isinstance(value, str):
            return os.fsdecode(_translate_text(os.fsencode(value), paths))
        if isinstance(value, dict):
            return {translate(key): translate(item) for key, item in value.items()}
        if isinstance(value, list | tuple):
            return [translate(item) for item in value]
        return value

    return msgspec.convert(translate(msgspec.to_builtins(result)), result_type)


def unpack_runs(archive: bytes, store: Path, paths: PathMap) -> None:
    """Extract an archive of runs into `store`, and translate the `paths` in its text files.  Raises OSError."""
    with ZipFile(io.BytesIO(archive)) as files:
        for name in files.namelist():
            file = Path(files.extract(name, store))  # this makes no links, and writes nothing outside of `store`
            if paths and file.suffix in TEXT_SUFFIXES:
                file.write_bytes(_translate_text(file.read_bytes(), paths))


def unpack_response(response: Response, call: partial[Any]) -> list[SeedResult] | ShrinkResult:
    """Put the runs of a response into the store that the job `call` names, and return the job's result.

    If the store cannot be written, a shrink raises OSError.  A batch returns its results, each with that error.
    """
    store, result = call.keywords["store"], response.result
    if isinstance(result, ShrinkResult):
        # An earlier shrink may have left this marker.  The archive has a new one if this shrink is unfinished, too.
        (Path(result.directory) / SMALLEST / UNFINISHED).unlink(missing_ok=True)
        unpack_runs(response.archive, store, {})
        return result
    directories = [Path(run.kept) for run in result if run.kept is not None]
    if not directories:
        return result
    try:
        unpack_runs(response.archive, store, {})
        for directory in directories:
            point_latest(directory)
    except OSError as error:
        write_error = f"{error.filename or store}: cannot be written: {error.strerror}"
        return [replace(run, unstored=write_error) for run in result]
    return result
