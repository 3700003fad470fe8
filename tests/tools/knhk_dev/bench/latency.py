"""Compares our percentiles of latency with those of Vegeta, an independent tool with an open load.

Both send writes to the HTTP gateway of one etcd, at the same time and at the same rate.  So both meet the same stall.
"""

from __future__ import annotations

import json
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

from msgspec.structs import replace

from checkers.service import latency
from checkers.service.waits import all_waits
from faults.kinds.pause import PauseSpec
from harness.fit.fit import RunTarget, plan_for
from harness.fit.load.absent_actions import with_rate_kept
from harness.fit.runnable.obstacles import plan_obstacles
from harness.plan.campaign import Campaign, CheckSpec, Cluster, Load, WorkloadSpec
from harness.plan.limits import SECOND
from harness.run.execution import execute
from harness.subjects.subject import Subject
from knhk_dev.bench import etcd_beside_vegeta

RATE, LOAD_S = 200, 10
PERCENTILES = {"50th": 50, "95th": 95, "99th": 99, "max": 100}
CASES = {"no stall": (), "a stall of 1 s": (PauseSpec(nodes=(0,), start_s=5, duration_s=1),)}
INSTALL = {"etcd": "apt install etcd-server", "vegeta": "go install github.com/tsenart/vegeta/v12@latest"}


def compare(faults: tuple[PauseSpec, ...], results: Path) -> Iterator[str]:
    vegeta = shutil.which("vegeta") or "vegeta"
    attack = [vegeta, "attack", f"-rate={RATE}", f"-duration={LOAD_S}s", f"-output={results}"]
    options = {"vegeta": attack}
    subject = Subject(name="etcd", adapter=etcd_beside_vegeta.__file__, types=("register",), takes=("objects",))
    subject = replace(subject, options=options)
    writes = WorkloadSpec(type="register", rate=RATE, reads=0.0)
    campaign = Campaign(
        name="bench",
        shows="-",
        cluster=Cluster(nodes=1),
        load=Load(duration_s=LOAD_S + 1, operation_timeout_ms=5000),  # a second more, in which Vegeta ends
        workloads=(with_rate_kept(writes, subject.workloads["register"], subject),),
        faults=faults,
        checks=(CheckSpec(name=latency.NAME),),
    )
    plan = plan_for(campaign, 1, RunTarget("local", subject), source="bench")
    if reasons := plan_obstacles(plan, "local", subject):
        yield f"skipped: {'; '.join(reasons)}"
        return
    only_writes = tuple(replace(op, action="write", value=op.id, seen=None) for op in plan.operations)
    plan = replace(plan, operations=only_writes, checks=plan.checks[:1], recovery=None)
    evidence = execute(plan, backend="local", subject=subject).evidence
    waits = [wait for wait in all_waits(evidence) if wait.span.begin < LOAD_S * SECOND]
    ours = latency.histogram(waits)
    yield _line("ours", len(waits), {name: ours.get_value_at_percentile(at) for name, at in PERCENTILES.items()})
    report = json.loads(
        subprocess.run([vegeta, "report", "-type=json", results], capture_output=True, check=True).stdout
    )
    yield _line("Vegeta", round(report["requests"] * report["success"]), report["latencies"])


def _line(tool: str, requests: int, ns: dict[str, int]) -> str:
    return f"{tool:6}  {requests:,} requests: " + ", ".join(f"{name} {ns[name] / 1e6:.2f} ms" for name in PERCENTILES)


def bench() -> Iterator[str]:
    if missing := [
        f"{program} is not on PATH ({how})" for program, how in INSTALL.items() if not shutil.which(program)
    ]:
        yield f"skipped: {'; '.join(missing)}"
        return
    for name, faults in CASES.items():
        with tempfile.TemporaryDirectory() as folder:
            yield from (f"{name}: {line}" for line in compare(faults, Path(folder, "results")))
