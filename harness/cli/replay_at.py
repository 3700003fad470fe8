"""`replay --at`: stops a replay at one moment, keeps the nodes' files, and prints what their threads wait for."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from decimal import Decimal
from pathlib import Path

from checkers.history import Complete, Event, History, Invoke
from harness.backends.registry import has_virtual_time
from harness.backends.simulator.view import AFTER_POWER_LOSS, AS_IT_IS, Look, NodeView, View
from harness.explain.view_words import THREADS, seconds, threads_text, view_lines
from harness.fit.fit import RunTarget
from harness.fit.runnable.obstacles import plan_obstacles
from harness.plan.plan import Plan
from harness.run.records.store import HISTORY, PLAN, find, safe_name, stamp
from harness.run.stop_at import inspect_run, set_up_ns
from harness.run.target import MAY_DIFFER, may_have_other_trace, read_replay
from harness.search.recheck import stored_history
from harness.support import confined
from harness.support.errors import EXIT_VALID, BadInput, require
from harness.support.output import record, say

OPTION = "--at"
UNITS_NS = {"": 10**9, "s": 10**9, "ms": 10**6, "us": 10**3, "µs": 10**3, "ns": 1}
REMOVALS_MAX = 20
DIFFERS = "note: the operations up to here differ from those of the stored run; did the program change?"
_TIME = re.compile(r"([-+]?(?:\d{1,18}\.?\d{0,18}|\.\d{1,18})) *([a-zµ]*)")
_CONTENTS = {
    AS_IT_IS: "its data, as the node would read it now",
    AFTER_POWER_LOSS: "its data, without all that is not synced",
    THREADS: "all that waits in it, and the stacks",
}


def replay_at(path: Path, *, at: str, backend: str | None, subject: Path | None, store: Path) -> int:
    """Run a stored plan until the time `at`.  Nothing is judged, and no run is stored."""
    at_ns = time_ns(at)
    plan, where, instead = read_replay(path, backend=backend, subject=subject)
    if not has_virtual_time(where.backend):
        raise BadInput(
            OPTION, "", "real nodes are not deterministic, and cannot stop; --backend sim tries virtual time"
        )
    if obstacles := plan_obstacles(plan, where.backend, where.subject):
        raise BadInput(str(path), "", f"cannot run here: {'; '.join(obstacles)}")
    if instead is not None:
        say(instead)
    if may_have_other_trace(plan, where):
        say(MAY_DIFFER)

    with _new_folder(store / safe_name(plan.campaign) / f"{stamp()}-{plan.seed}-at-{at_ns / 1e9:g}s") as folder:
        history, view = _stop(plan, where, at_ns, folder)
        for node in view.nodes:
            if node.threads.waiters:
                (folder / node.folder / THREADS).write_text(threads_text(node, at_ns), "utf-8", "backslashreplace")

    say(f"{plan.campaign} seed {plan.seed}, stopped at {seconds(at_ns)}", *view_lines(history, view, at_ns, folder), "")
    differs = _differs(history, find(path, PLAN).with_name(HISTORY))
    if differs:
        say(DIFFERS)
    say(f"trace hash up to here: {view.trace_hash}", *_folder_lines(view, folder))
    facts = {"campaign": plan.campaign, "seed": plan.seed, "at_ns": at_ns, "trace_hash": view.trace_hash}
    record({**facts, "differs": differs, "folder": folder, "nodes": [_record_of(node, folder) for node in view.nodes]})
    return EXIT_VALID


def time_ns(text: str) -> int:
    """Return a time such as "3.2", "3.200 s" or "150ms" in nanoseconds.  Raises BadInput."""
    found = _TIME.fullmatch(text.strip())
    if found is None or found[2] not in UNITS_NS:
        raise BadInput(OPTION, "", f"{text[:40]!r} is no time; write it as the schedule does, such as 3.2s or 150ms")
    return int(Decimal(found[1]) * UNITS_NS[found[2]])


def _stop(plan: Plan, where: RunTarget, at_ns: int, folder: Path) -> tuple[History, View]:
    before_load_ns = set_up_ns(plan, where) if at_ns < 0 else 0
    require(at_ns >= -before_load_ns, OPTION, "", f"the run begins only at {seconds(-before_load_ns)}")
    looked = inspect_run(plan, where, Look(at_ns, folder.resolve(), asks_runtimes=True, set_up_ns=before_load_ns))
    if looked.view is None:
        why = f": {looked.problem}" if looked.problem else ""
        raise BadInput(OPTION, "", f"the run ends at {seconds(looked.ended_ns)}, before {seconds(at_ns)}{why}")
    return looked.history, looked.view


@contextmanager
def _new_folder(folder: Path) -> Iterator[Path]:
    """Make the folder, and remove it again unless the block succeeds."""
    try:
        folder.mkdir(parents=True)
        yield folder
    except BaseException as error:
        for _ in range(REMOVALS_MAX):  # after Ctrl-C, the simulator's process may go on copying for a moment
            with suppress(OSError):
                confined.remove(folder)
                break
        with suppress(OSError):  # unless the campaign has runs
            folder.parent.rmdir()
        if isinstance(error, OSError):
            raise BadInput(str(folder), "", f"the store cannot be written: {error.strerror}") from None
        raise


def _differs(history: History, stored: Path) -> bool:
    """Whether the requests and answers so far are not the first ones of the stored history, if that can be read."""

    def operations(events: list[Event]) -> list[tuple[int, int]]:
        return [(event.op, event.t) for event in events if isinstance(event, Invoke | Complete)]

    with suppress(BadInput):
        so_far = operations(history.events)
        return stored.is_file() and so_far != operations(stored_history(stored).events)[: len(so_far)]
    return False


def _folder_lines(view: View, folder: Path) -> Iterator[str]:
    yield f"a folder for each node: {folder}"
    for name, content in _CONTENTS.items():
        if any((folder / node.folder / name).exists() for node in view.nodes):
            yield f"  {name:17} {content}"


def _record_of(node: NodeView, folder: Path) -> dict[str, object]:
    return {
        "node": node.node,
        "is_twin": node.is_twin,
        "state": node.state,
        "folder": folder / node.folder,
        "copies": node.disk.copies,
        "undone": node.disk.undone,
        "waiters": node.threads.waiters,
        "notes": list(filter(None, [node.disk.note, *node.threads.notes])),
    }
