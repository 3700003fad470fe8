"""Measures how much time and memory the checkers need for long histories.

Each history has 1,000 objects of all types on four nodes, with a cut and a kill every ten seconds.  `instant.py` makes
it from a real plan.  One process reads it and judges it, as `./knhk check` does.  Another one forks for each checker,
so each peak is that of the history and one checker.  Times are processor time.

At last the largest history gets one wrong value, to show that it was judged.
"""

from __future__ import annotations

import json
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from functools import partial
from multiprocessing import Pipe, get_context
from pathlib import Path
from resource import RUSAGE_SELF, getrusage
from tempfile import TemporaryDirectory
from typing import Any

import msgspec

from checkers.compose import CHECKERS, check, read_options
from checkers.evidence.evidence import Evidence
from checkers.history import Complete, History, Invoke, gc_disabled, read_history
from faults.kinds.cut import CutSpec
from faults.kinds.kill import KillSpec
from harness.plan.campaign import Campaign, Cluster, Load, WorkloadSpec
from harness.plan.compiler import compile_campaign
from harness.plan.workloads import WORKLOADS
from harness.run.records.header import header_for
from harness.run.records.recorder import Recorder
from harness.run.runner import Runner
from knhk_dev.bench.instant import InstantMesh

SIZES = (10_000, 100_000, 1_000_000)
OBJECTS = 1_000
NODES = 4
GIVE_UP_S = 3600.0
AIM = "aim 27 s and 1,790 MB"
"""A third of the time and half of the memory that version 0.1.0 needed on the machine of docs/performance.md.

That is the later release of 0.1.0, which has its modules in folders.
"""


def bench() -> Iterator[str]:
    """Yield the figures of each size as soon as they are known."""
    with TemporaryDirectory(prefix="knhk-bench-") as directory:
        path = Path(directory) / "history.jsonl"
        for size in SIZES:
            _in_process("build", path, size)
            largest = size == max(SIZES)
            whole = _in_process("measure", path, int(largest))
            yield (
                f"{size:,} operations, {whole['events']:,} events: read in {whole['read_s']:.1f} s, judged in "
                f"{whole['check_s']:.1f} s, peak {whole['peak_mb']:,.0f} MB{f' ({AIM})' if largest else ''}, "
                f"{whole['validity']}"
            )
            for name, one in _in_process("measure_each", path, 0).items():
                yield f"  {name:<12} {one['seconds']:6.1f} s, peak {one['peak_mb']:,.0f} MB"
            if largest:
                yield f"with one wrong value: {whole['planted']}"


def _in_process(function: str, path: Path, argument: int) -> Any:
    """Call a function of this module in a new process, so that its peak memory is that of this call alone."""
    call = f"checking.{function}({str(path)!r}, {argument})"
    code = f"import json; from knhk_dev.bench import checking; print(json.dumps({call}))"
    done = subprocess.run(
        [sys.executable, "-P", "-c", code], stdout=subprocess.PIPE, text=True, timeout=GIVE_UP_S, check=True
    )
    return json.loads(done.stdout)


@gc_disabled()
def build(path: str, operations: int) -> None:
    """Write a history with about so many operations to the file `path`."""
    plan = compile_campaign(_campaign(operations), 1, source="bench")
    mesh = InstantMesh(plan)
    header = header_for(plan, mesh, mesh.capabilities, msgspec.to_builtins(plan))
    with Path(path).open("w", encoding="utf-8") as stream:
        Runner(plan, mesh, Recorder(header, stream)).run()


def _campaign(operations: int) -> Campaign:
    """A campaign with about so many operations, on 1,000 objects of all types.  Each object gets one a second."""
    seconds = operations // OBJECTS
    kinds = [*WORKLOADS] * OBJECTS
    return Campaign(
        name="bench-checking",
        shows="how fast the checkers are",
        cluster=Cluster(nodes=NODES),
        load=Load(duration_s=seconds),
        workloads=tuple(
            WorkloadSpec(type=kind, objects=1, rate=1.0, reads=0.3, removes=0.1 if WORKLOADS[kind].removes else 0.0)
            for kind in kinds[:OBJECTS]
        ),
        faults=tuple(
            fault
            for start in range(0, seconds, 10)
            for fault in (
                CutSpec(groups=((0,), (1, 2, 3)), start_s=start + 1.0, duration_s=2.0),
                KillSpec(nodes=(1,), start_s=start + 5.0, duration_s=1.0),
            )
        ),
    )


def measure(path: str, planted: int) -> dict[str, Any]:
    """Read and judge a history.  With `planted`, judge it again with one wrong value."""
    started = time.process_time()
    history = read_history(Path(path))
    has_read = time.process_time()
    verdict = check(history)
    has_judged = time.process_time()
    return {
        "events": len(history.events),
        "read_s": has_read - started,
        "check_s": has_judged - has_read,
        "peak_mb": _peak_mb(),
        "validity": verdict.validity,
        "planted": _plant(history) if planted else "",
    }


def _plant(history: History) -> str:
    """Change what a counter shows in the middle of the history.  Returns what the checkers say."""
    counters = {one.name for one in history.header.objects if one.type == "pncounter"}
    events = history.events
    reads = {one.op for one in events if type(one) is Invoke and one.object in counters and one.action == "read"}
    for number in range(len(events) // 2, len(events)):
        event = events[number]
        if type(event) is Complete and event.op in reads and event.outcome == "ok":
            events[number] = msgspec.structs.replace(event, value=event.value + 1)
            break
    verdict = check(history, names=["visibility"])
    return f"{verdict.validity}, {'; '.join(one.message for one in verdict.results[0].anomalies)}"


def measure_each(path: str, _: int) -> dict[str, dict[str, float]]:
    """Judge a history with one checker after the other, each in a fork of the process that has read it."""
    evidence = Evidence(read_history(Path(path)))
    return {entry.name: _forked(partial(_measure_one, evidence, entry.name)) for entry in evidence.header.checks}


def _measure_one(evidence: Evidence, name: str) -> dict[str, float]:
    CHECKERS[name].check(evidence, read_options(name, {}, evidence.header.objects))
    return {"seconds": time.process_time(), "peak_mb": _peak_mb()}


def _forked(call: Callable[[], Any]) -> Any:
    receiver, sender = Pipe(duplex=False)
    process = get_context("fork").Process(target=lambda: sender.send(call()))
    process.start()
    sender.close()
    found = receiver.recv()
    process.join()
    return found


def _peak_mb() -> float:
    return getrusage(RUSAGE_SELF).ru_maxrss / 1024
