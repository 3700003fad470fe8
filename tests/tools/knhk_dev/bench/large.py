"""Measures one campaign with a partition on 100 and on 1,000 simulated reference nodes.

Each run is the command `knhk run` in a process of its own, so compiling, storing and checking are included.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple

from checkers.evidence.evidence import Evidence
from checkers.history import read_history
from knhk_dev.bench.transactions import Measured, measure_command

SIZES = (100, 1000)
MEGABYTE = 1 << 20
CAMPAIGN = """
name = "large"
shows = "Two halves of a large mesh both accept writes, and converge after the heal."
cluster = {{ nodes = {nodes}, fanout = 10 }}
load = {{ duration_s = 5.0 }}
workloads = [{{ type = "gset", object = "numbers", rate = 10 }}]
faults = [{{ fault = "cut", shape = "halves", start_s = 1.0, duration_s = 3.0 }}]
checks = [{{ name = "availability", options = {{ ok_min = 1.0 }} }}]
"""


class Cost(NamedTuple):
    command: Measured
    plan_bytes: int
    history_bytes: int
    frames: int


def cost_of(nodes: int) -> Cost:
    with TemporaryDirectory(prefix="knhk-bench-") as directory:
        campaign, store = Path(directory, "large.toml"), Path(directory, "store")
        campaign.write_text(CAMPAIGN.format(nodes=nodes), encoding="utf-8")
        arguments = ["run", str(campaign), "--seed", "0", "--store", str(store)]
        command = measure_command([sys.executable, "-m", "harness", *arguments], cwd=directory)
        plan, history = store / "large/latest/plan.json", store / "large/latest/history.jsonl"
        work = Evidence(read_history(history)).told("work")
        frames = sum(event.data["counts"]["frames_sent"] for event in work)
        return Cost(command, plan.stat().st_size, history.stat().st_size, frames)


def bench() -> Iterator[str]:
    for nodes in SIZES:
        cost = cost_of(nodes)
        yield (
            f"{nodes:,} nodes: {cost.command.seconds:.1f} CPU seconds, peak {cost.command.peak_mb:,.0f} MB, "
            f"plan {cost.plan_bytes / MEGABYTE:.1f} MB, history {cost.history_bytes / MEGABYTE:.0f} MB, "
            f"{cost.frames:,} frames, {cost.command.verdict}"
        )
