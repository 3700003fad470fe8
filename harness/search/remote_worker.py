"""What a dask worker does for a search.

Each piece of work gets a process of its own, which is the harness of its nodes.  A worker outlives many searches, and
would keep the subject that it first imported.  The process stops its nodes and removes its files if the worker dies, or
if the search no longer wants the result.
"""

from __future__ import annotations

import hashlib
import io
import os
import pickle
import subprocess
import sys
import threading
import traceback
from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import BrokenExecutor
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple
from zipfile import ZIP_DEFLATED, ZipFile

import msgspec

from harness.backends.local.leftovers import make_run_directory, remove_run_directory
from harness.backends.registry import BACKENDS
from harness.backends.support import Support
from harness.fit.fit import Where
from harness.fit.obstacles import campaign_obstacles, fault_support
from harness.plan.campaign import Campaign
from harness.run.store import NODES
from harness.search.machines import CampaignOn
from harness.search.seed import SeedResult
from harness.subjects.compose import build_record
from harness.subjects.compose.config import forget_configs
from harness.subjects.subject import read_subject
from harness.support.ending import ENDING_S, LOOK_EVERY_S, end_as_interrupted, end_with_parent
from harness.support.errors import BadInput
from harness.support.places import ROOT

PACKAGES = ("harness", "checkers", "faults", "knhk_mesh")
HARNESS = "the harness"
SENT_BYTES_MAX = 500_000_000
"""A run's directories are sent up to this size.  The largest files of the nodes are left out first."""


class Abilities(NamedTuple):
    """What a worker can do: why it cannot run each campaign ("" if it can), and the kinds of faults by backend."""

    reasons: dict[CampaignOn, str]
    faults: dict[str, Support]


class Parcel(NamedTuple):
    """The results of a batch, whose paths begin with `store`, and a zip archive of the runs that must be kept."""

    runs: list[SeedResult]
    store: str
    archive: bytes


def digests(campaigns: Iterable[tuple[Campaign, Where]]) -> dict[str, str]:
    """Return a digest of the harness, and of each file that defines the subject or a user's workloads."""
    files: set[Path] = set()
    folders: set[str] = set()
    for campaign, where in campaigns:
        subject = where.subject
        folders.update(subject.python_path, campaign.python_path)
        if subject.file is not None:
            named = [subject.file.parent / word for word in subject.command if word[:1] != "/"]
            adapters = [subject.on_node(node).adapter_file for role in subject.layout for node in role.nodes]
            files.update(filter(os.path.isfile, [subject.file, subject.adapter_file, *adapters, *named]))
    files.update(file.resolve() for folder in folders for file in _modules_in(Path(folder)))
    ours = sorted(file for package in PACKAGES for file in (ROOT / package).rglob("*.py"))
    return {HARNESS: _digest(ours)} | {str(file): _digest([file]) for file in sorted(files)}


def _modules_in(folder: Path) -> list[Path]:
    """Return the folder's modules, and those of its packages.  A worker needs no tests."""
    packages = [file.parent for file in folder.glob("*/__init__.py") if file.parent.name not in ("test", "tests")]
    return [*folder.glob("*.py"), *(file for package in packages for file in package.rglob("*.py"))]


def _digest(files: Iterable[Path]) -> str:
    try:
        return hashlib.sha256(b"".join(hashlib.sha256(file.read_bytes()).digest() for file in files)).hexdigest()
    except OSError:
        return ""


def first_difference(expected: dict[str, str]) -> str | None:
    """Return how this machine's files differ from the `expected` digests, or None."""
    for name, digest in expected.items():
        if name == HARNESS:
            if digests([])[name] != digest:
                return "has another version of the harness; install the same one"
        elif (found := _digest([Path(name)])) != digest:
            return f"{name} {'differs' if found else 'is missing'} there; copy it to the same path"
    return None


def examine(campaigns: Sequence[tuple[Campaign, Where]], expected: dict[str, str]) -> Abilities:
    """Return what this machine can do.  Raises BadInput if its files are not the `expected` ones."""
    if difference := first_difference(expected):
        raise BadInput("", "", difference)
    forget_configs()  # a worker outlives a command, and the files may have changed since the last one
    build_record.adopt(build_record.Record())
    abilities = Abilities({}, {})
    setup_obstacles: dict[str, str | None] = {}
    for campaign, where in campaigns:
        where = _here(where)
        if where.backend not in setup_obstacles:
            setup_obstacles[where.backend] = BACKENDS[where.backend].setup_obstacle(where.subject)
            if setup_obstacles[where.backend] is None:
                abilities.faults[where.backend] = fault_support(where)
        reason = setup_obstacles[where.backend] or "; ".join(campaign_obstacles(campaign, where, source=campaign.name))
        abilities.reasons[campaign.name, where.backend] = reason
    return abilities


def _here(where: Where) -> Where:
    """The subject names the interpreter and the harness's directory, which are those of this machine."""
    return msgspec.structs.replace(where, subject=read_subject(where.subject.file))


def run_and_pack(batch: partial[list[SeedResult]]) -> Parcel:
    """Call `batch`, a `run_batch`, with a temporary store.  Pack each run but one that has simply passed."""
    campaign, seeds, where, _, keep_all, *others = batch.args
    store = make_run_directory()
    try:
        runs = batch.func(campaign, seeds, _here(where), store, keep_all, *others, **batch.keywords)
        stream = io.BytesIO()
        with ZipFile(stream, "w", ZIP_DEFLATED, compresslevel=1, strict_timestamps=False) as archive:
            packed = [_pack(run, store, archive, keep_all=keep_all) for run in runs]
        return Parcel(packed, str(store), stream.getvalue())
    finally:
        remove_run_directory(store)


def _pack(run: SeedResult, store: Path, archive: ZipFile, *, keep_all: bool) -> SeedResult:
    if run.as_expected and not (keep_all or run.retried or run.in_doubt):
        return msgspec.structs.replace(run, kept=None)
    files = [Path(folder, name) for folder, _, names in os.walk(store) for name in names]
    sizes = {file: file.stat().st_size for file in files if file.is_file() and not file.is_symlink()}

    def least_needed_last(file: Path) -> tuple[bool, int]:
        is_of_a_node = file.relative_to(store).parts[2:3] == (NODES,)  # CAMPAIGN/RUN/nodes/...
        return is_of_a_node, sizes[file]

    bytes_left = SENT_BYTES_MAX
    for file in sorted(sizes, key=least_needed_last):
        bytes_left -= sizes[file]
        if bytes_left < 0:
            unsent = f"{file.relative_to(store)} and larger files: a worker sends {SENT_BYTES_MAX // 10**6} MB of a run"
            return msgspec.structs.replace(run, unstored=unsent)
        archive.write(file, file.relative_to(store))
    return run


def in_own_process(work: bytes, directory: str) -> Any:
    """The task of a dask worker.  Call the pickled `work` in a new process, in `directory` if this machine has it."""
    from distributed import get_worker

    worker = get_worker()
    task = worker.state.tasks[worker.get_current_task()]
    command = [sys.executable, "-P", "-m", __name__, str(os.getpid())]
    # In its own session, the process outlives a signal to the worker's process group, and can clean up.
    with subprocess.Popen(
        command,
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        cwd=directory if Path(directory).is_dir() else None,
        start_new_session=True,
    ) as process:
        answers: list[bytes] = []
        talk = threading.Thread(target=lambda: answers.append(process.communicate(work)[0]), daemon=True)
        talk.start()
        while talk.is_alive() and task.state != "cancelled" and worker.status.name not in ("closing", "closed"):
            talk.join(LOOK_EVERY_S)
        if talk.is_alive():
            process.terminate()
            talk.join(ENDING_S)
            process.kill()
    if process.returncode or not answers:
        raise BrokenExecutor(f"its process on {worker.address} ended with code {process.returncode}")
    result = pickle.loads(answers[0])
    if isinstance(result, Exception):
        raise result
    return result


def main(parent: int) -> int:
    answer = os.fdopen(os.dup(1), "wb")
    os.dup2(2, 1)  # what an adapter prints goes to the worker's log
    working = threading.Lock()
    end_as_interrupted()
    end_with_parent(working, parent)
    with suppress(KeyboardInterrupt, BrokenPipeError), working, answer:
        try:
            work: Callable[[], object] = pickle.load(sys.stdin.buffer)
            result = work()
        except BadInput as error:
            result = error
        except Exception as error:  # the search may not know the class of the error
            traceback.print_exc()
            result = RuntimeError(f"{type(error).__name__}: {error}")
        pickle.dump(result, answer)
        return 0
    return 1


if __name__ == "__main__":
    sys.exit(main(int(sys.argv[1])))
