"""Keeps the logs of runs that a search has interrupted, and says how far these runs came.

Such a run lies in store/<campaign>/unfinished/<time>-<seed>/.  It has no plan.json, history.jsonl or verdict.json, so
no command takes it for a run, and the next sweep runs its seed again.  The worker writes the directory when it is
interrupted.  The search reads it after its workers have ended, because an interrupted worker returns no result.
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
REACHED = "reached.json"
HISTORY_SO_FAR = "history-so-far.jsonl"
KEPT_MAX = 10
"""A store keeps so many unfinished runs."""
DOING = {
    "start": "starting its nodes",
    "load": "in its load",
    "heal": "lifting its faults",
    "quiesce": "waiting for the nodes to become equal",
    "final": "in its final reads and writes",
    "done": "being judged",
}


class Reached(msgspec.Struct, frozen=True):
    """reached.json: how far a run came.  `phase` is empty if its worker was killed, and could not tell.

    `wall_s` is real time.  `run_s` is the time of the last event on the run's own clock, from the start of the load.
    """

    campaign: str
    seed: int
    phase: str = ""
    wall_s: float = 0.0
    run_s: float = 0.0
    load_s: float = 0.0
    virtual: bool = False

    def words(self) -> str:
        name = f"{self.campaign} seed {self.seed}"
        if not self.phase:
            return f"{name} did not react to the interrupt, and was killed"
        words = f"{name} was {DOING[self.phase]} after {self.wall_s:.1f} s"
        if self.phase == "start":
            return words
        if self.virtual:
            words += f"; it had simulated {self.run_s:.1f} virtual s, and its load lasts {self.load_s:g} virtual s"
            return words + self._pace()
        return f"{words}; that was {self.run_s:.1f} s after the start of its load, which lasts {self.load_s:g} s"

    def _pace(self) -> str:
        """Estimate the time of a simulated load that is slower than real time.  A node that hangs looks the same."""
        if self.phase != "load" or not 0 < self.run_s < min(self.wall_s, self.load_s):
            return ""
        whole_load_s = self.wall_s * self.load_s / self.run_s
        return f"; at that pace the load takes {whole_load_s:.0f} s, so {local_backend()} may be faster"


def store_interrupted_run(
    store: Path, plan: Plan, history: History | None, *, run: Path | None, wall_s: float, virtual: bool
) -> None:
    """Keep what an interrupted run has logged.  `run` is its directory, if it has one."""
    events = history.events if history is not None else []
    phase = next((event.phase for event in reversed(events) if isinstance(event, Phase)), "start")
    run_ns = events[-1].t - load_start_of(history) if history is not None and events else 0
    reached = Reached(plan.campaign, plan.seed, phase, wall_s, run_ns / SECOND, plan.load_ns / SECOND, virtual)
    _keep(store, reached, run, history)


def clean_up_abandoned_runs(store: Path, campaign: str, seeds: Iterable[int]) -> None:
    """Clear up what killed workers have left of these seeds: keep the logs of a run, and remove half a search."""
    for seed in seeds:
        for run in list((store / safe_name(campaign)).glob(f"*Z-{seed}")):
            if (run / VERDICT).is_file():
                clear_drafts(run)
            elif (run / PLAN).is_file():
                _keep(store, Reached(campaign, seed), run, None)
            else:
                remove_run(run)


def _keep(store: Path, reached: Reached, run: Path | None, history: History | None) -> None:
    kept = store / safe_name(reached.campaign) / FOLDER / f"{stamp()}-{reached.seed}"
    with suppress(OSError):  # a full store must not hide the interrupt
        kept.mkdir(parents=True)
        (kept / REACHED).write_bytes(msgspec.json.encode(reached) + b"\n")
        for path in list(run.iterdir()) if run is not None else ():
            if path.name not in (PLAN, VERDICT):  # the history's header has the plan, too
                path.rename(kept / (HISTORY_SO_FAR if path.name == HISTORY else path.name))
        if history is not None and (log := log_lines(history)):
            (kept / LOG).write_bytes("\n".join([*log, ""]).encode(errors="replace"))
        if history is not None and run is None and reached.phase not in ("start", "load"):
            _write_history(history, kept / HISTORY_SO_FAR)
    if run is not None:
        remove_run(run)


def _write_history(history: History, path: Path) -> None:
    """A simulated run has no directory of its own.  After its heal, its events may show nodes that do not recover."""
    with path.open("w", encoding="utf-8") as stream:
        writer = HistoryWriter(stream)
        writer.header(history.header)
        for event in history.events:
            writer.append(event)


def prune_unfinished_runs(store: Path, *, since: str) -> list[str]:
    """Remove all but KEPT_MAX unfinished runs.  Return a line about the longest of those after the stamp `since`."""
    newest_first = sorted((path.parent for path in store.glob(f"*/{FOLDER}/*/{REACHED}")), key=_name, reverse=True)
    new = {path: found for path in newest_first if path.name >= since and (found := _read(path)) is not None}
    longest_first = sorted(new, key=lambda path: new[path].wall_s, reverse=True)
    others = [path for path in newest_first if path not in new]
    for path in [*longest_first, *others][KEPT_MAX:]:
        rmtree(path, ignore_errors=True)
    if not new:
        return []
    longest = longest_first[0]
    head = "unfinished" if len(new) == 1 else f"the longest of {len(new)} unfinished runs"
    has_logs = any(path.name != REACHED for path in longest.glob("*"))
    return [f"{head}: {new[longest].words()}" + (f"; its logs: {longest}" if has_logs else "")]


def _name(path: Path) -> str:
    return path.name


def _read(kept: Path) -> Reached | None:
    try:
        return msgspec.json.decode((kept / REACHED).read_bytes(), type=Reached)
    except (OSError, msgspec.DecodeError):
        return None
