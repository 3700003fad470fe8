"""Keeps the logs of runs that a search has interrupted, and reports how far these runs came.

A run is interrupted by Ctrl-C, or when the sweep's time is over.  Its logs may show why it was slow, or that a node
hung.  They go to store/<campaign>/unfinished/<time>-<seed>/.  That directory has no plan.json, history.jsonl or
verdict.json, so no command takes it for a finished run, and the next sweep runs its seed again.

An interrupted worker returns no result, so the information passes through the store:

1. The worker calls `store_interrupted_run` when it gets the interrupt.
2. After all workers have ended, the search calls `clean_up_abandoned_runs`, in case one had to be killed.
3. The search then calls `prune_unfinished_runs`, which limits the number of directories, and gives a line to print.
"""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from shutil import rmtree

import msgspec

from checkers.history import History, HistoryWriter, Phase
from harness.plan.limits import SECOND
from harness.plan.plan import Plan
from harness.run.records.log import load_start_of, log_lines
from harness.run.records.store import HISTORY, LOG, PLAN, VERDICT, remove_run, safe_name, stamp
from harness.shrink.draft import clear_drafts
from harness.support.system import local_backend

FOLDER = "unfinished"
PROGRESS_FILE = "reached.json"
HISTORY_SO_FAR = "history-so-far.jsonl"
KEPT_MAX = 10
"""The maximum number of unfinished runs in a store."""
PHASE_DESCRIPTIONS = {
    "start": "starting its nodes",
    "load": "in its load",
    "heal": "lifting its faults",
    "quiesce": "waiting for the nodes to become equal",
    "final": "in its final reads and writes",
    "done": "being judged",
}


class RunProgress(msgspec.Struct, frozen=True):
    """How far an interrupted run came.  This is the content of PROGRESS_FILE."""

    campaign: str
    seed: int
    phase: str = ""
    """A key of PHASE_DESCRIPTIONS, or "" if the worker was killed before it could tell."""
    wall_s: float = 0.0
    """The wall time since the start of the run."""
    run_s: float = 0.0
    """The time of the last event on the run's own clock, from the start of the load."""
    load_s: float = 0.0
    """The planned duration of the load."""
    virtual: bool = False
    """Whether the run was simulated, so that `run_s` and `load_s` are virtual time."""

    def describe(self) -> str:
        name = f"{self.campaign} seed {self.seed}"
        if not self.phase:
            return f"{name} did not react to the interrupt, and was killed"
        text = f"{name} was {PHASE_DESCRIPTIONS[self.phase]} after {self.wall_s:.1f} s"
        if self.phase == "start":
            return text
        if self.virtual:
            text += f"; it had simulated {self.run_s:.1f} virtual s, and its load lasts {self.load_s:g} virtual s"
            return text + self._hint_if_slow()
        return f"{text}; that was {self.run_s:.1f} s after the start of its load, which lasts {self.load_s:g} s"

    def _hint_if_slow(self) -> str:
        """Suggest real nodes if the simulation was slower than real time.  A node that hangs looks the same."""
        if self.phase != "load" or not 0 < self.run_s < min(self.wall_s, self.load_s):
            return ""
        whole_load_s = self.wall_s * self.load_s / self.run_s
        return f"; at that pace the load takes {whole_load_s:.0f} s, so {local_backend()} may be faster"


def store_interrupted_run(
    store: Path, plan: Plan, history: History | None, *, run: Path | None, wall_s: float, virtual: bool
) -> None:
    """Store what an interrupted run has logged.  `run` is its directory, if it has one, and is removed."""
    events = history.events if history is not None else []
    phase = next((event.phase for event in reversed(events) if isinstance(event, Phase)), "start")
    run_ns = events[-1].t - load_start_of(history) if history is not None and events else 0
    progress = RunProgress(plan.campaign, plan.seed, phase, wall_s, run_ns / SECOND, plan.load_ns / SECOND, virtual)
    _move_to_unfinished(store, progress, run, history)


def clean_up_abandoned_runs(store: Path, campaign: str, seeds: Iterable[int]) -> None:
    """Clean up the directories that killed workers have left of these seeds."""
    for seed in seeds:
        for run in list((store / safe_name(campaign)).glob(f"*Z-{seed}")):  # the name is <UTC time>-<seed>
            if (run / VERDICT).is_file():  # the run has finished, but a shrink may have left temporary files
                clear_drafts(run)
            elif (run / PLAN).is_file():  # the run has started, and may have logs
                _move_to_unfinished(store, RunProgress(campaign, seed), run, None)
            else:
                remove_run(run)


def _move_to_unfinished(store: Path, progress: RunProgress, run: Path | None, history: History | None) -> None:
    target = store / safe_name(progress.campaign) / FOLDER / f"{stamp()}-{progress.seed}"
    with suppress(OSError):  # a full disk must not replace the KeyboardInterrupt that is being handled
        target.mkdir(parents=True)
        (target / PROGRESS_FILE).write_bytes(msgspec.json.encode(progress) + b"\n")
        files = list(run.iterdir()) if run is not None else []
        for path in files:
            if path.name not in (PLAN, VERDICT):  # the history's header has the plan, too
                path.rename(target / (HISTORY_SO_FAR if path.name == HISTORY else path.name))
        if history is not None and (log := log_lines(history)):
            (target / LOG).write_bytes("\n".join([*log, ""]).encode(errors="replace"))
        # A run without a directory has its history only in memory.  After the load, it may show a failed recovery.
        if history is not None and run is None and progress.phase not in ("start", "load"):
            _write_history(history, target / HISTORY_SO_FAR)
    if run is not None:
        remove_run(run)


def _write_history(history: History, path: Path) -> None:
    with path.open("w", encoding="utf-8") as stream:
        writer = HistoryWriter(stream)
        writer.header(history.header)
        for event in history.events:
            writer.append(event)


def prune_unfinished_runs(store: Path, *, since: str) -> list[str]:
    """Delete all but KEPT_MAX unfinished runs, and return a line about the longest of this search, if there is one.

    `since` is the timestamp at which this search began.  Its longest runs are kept first, and then the newest of
    earlier searches.
    """
    directories = [path.parent for path in store.glob(f"*/{FOLDER}/*/{PROGRESS_FILE}")]
    newest_first = sorted(directories, key=lambda path: path.name, reverse=True)
    of_this_search: dict[Path, RunProgress] = {}
    for path in newest_first:
        if path.name >= since and (progress := _read_progress(path)) is not None:
            of_this_search[path] = progress
    longest_first = sorted(of_this_search, key=lambda path: of_this_search[path].wall_s, reverse=True)
    older = [path for path in newest_first if path not in of_this_search]
    for path in [*longest_first, *older][KEPT_MAX:]:
        rmtree(path, ignore_errors=True)
    if not longest_first:
        return []

    longest = longest_first[0]
    label = "unfinished" if len(longest_first) == 1 else f"the longest of {len(longest_first)} unfinished runs"
    line = f"{label}: {of_this_search[longest].describe()}"
    if any(path.name != PROGRESS_FILE for path in longest.glob("*")):
        line += f"; its logs: {longest}"
    return [line]


def _read_progress(directory: Path) -> RunProgress | None:
    try:
        return msgspec.json.decode((directory / PROGRESS_FILE).read_bytes(), type=RunProgress)
    except (OSError, msgspec.DecodeError):
        return None
