"""Runs `broker_program`.  Node 0 is the broker, and the other nodes are its workers."""

import json
import shutil
import sys
from pathlib import Path
from typing import NamedTuple

from checkers.verdict import Anomaly
from harness.fit.fit import RunTarget, plan_for
from harness.plan.campaign import read_campaign
from harness.plan.plan import Plan
from harness.run.execution import Result, execute
from harness.run.target import where_to

PROGRAM = Path(__file__).with_name("broker_program.py")
OWN_TYPE = "own_jobs:JOBS"
OWN_WORKLOAD = """
import knhk

def operations(shares, random, values):
    return (("submit", value) for value in values)

def all_done(history):
    for read in history.ops("effects", outcome="ok"):
        for job in history.ops("submit", outcome="ok"):
            if read.final and job.value not in read.result:
                yield knhk.Anomaly("undone", f"job {job.value} is not done", [job.number])

JOBS = knhk.Workload(type="jobs", operations=operations, reads=["effects"], final_reads=["effects"], checker=all_done)
"""
RESET = '{ fault = "reset", links = [[0, 1]], start_s = 0.2, duration_s = 0.6 }'


class Case(NamedTuple):
    plan: Plan
    where: RunTarget

    def run(self) -> Result:
        return execute(self.plan, backend=self.where.backend, subject=self.where.subject, repeat=False)


def case(folder: Path, *, type="gset", role="nodes = 2", fault="", deadline_s=3, backend="sim", **options) -> Case:
    check = '{ name = "counter", options.stale_reads = true }' if type == "gcounter" else ""
    shutil.copy(PROGRAM, folder)
    (folder / "own_jobs.py").write_text(OWN_WORKLOAD)
    sys.modules.pop("own_jobs", None)  # that of another test has another folder
    settings = "\n".join(f"{name} = {json.dumps(value)}" for name, value in options.items())
    (folder / "subject.toml").write_text(
        f'name = "broker"\nadapter = "{PROGRAM.name}"\ntypes = ["{type}"]\n'
        f"[roles.broker]\n[roles.worker]\nload = false\n{role}\n[options]\n{settings}\n"
    )
    (folder / "own.toml").write_text(
        f'name = "own"\nshows = "y"\nload.duration_s = 1\ncluster.deadline_s = {deadline_s}\n'
        f'workloads = [{{ type = "{type}", rate = 20, objects = 1 }}]\nfaults = [{fault}]\nchecks = [{check}]\n'
    )
    where = where_to(backend, folder / "subject.toml")
    return Case(plan_for(read_campaign(folder / "own.toml"), 1, where, source="own"), where)


def anomalies(run: Result) -> dict[str, Anomaly]:
    return {f"{found.checker}/{anomaly.name}": anomaly for found in run.verdict.results for anomaly in found.anomalies}
