"""A simulated server's threads stall only during the load, so that no stall delays its start or its recovery."""

import sys

import knhk
from harness.fit.fit import RunTarget, plan_for
from harness.run.execution import execute
from harness.subjects.subject import read_subject
from tests.harness.lockstep.test_server_runs import pytestmark  # noqa: F401

SERVER = """
import os, time
while True:
    start = time.monotonic()
    for _ in range(100):
        os.urandom(1)
    if time.monotonic() - start > 0.001:
        print("stalled", flush=True)
    time.sleep(0.05)
"""
ADAPTER = f"""
import time

def command(node):
    return [{sys.executable!r}, "-S", "-c", {SERVER!r}]

class Client:
    elements = set()
    def __init__(self, node): pass
    def add(self, key, value): self.elements.add(value)
    def read(self, key): return time.sleep(0.4) or self.elements
"""


def test_stalls_begin_and_end_with_the_load(tmp_path):
    (tmp_path / "adapter.py").write_text(ADAPTER)
    (tmp_path / "subject.toml").write_text('name = "x"\nadapter = "adapter.py"\ntypes = ["gset"]')
    subject = read_subject(tmp_path / "subject.toml")
    campaign = knhk.campaign("x", workloads=[{"type": "gset"}], cluster={"nodes": 1}, load={"duration_s": 2})
    plans = (plan_for(campaign, seed, RunTarget("sim", subject), source="x") for seed in range(20))
    plan = max(plans, key=lambda plan: plan.scheduling.stall_share)
    outcome = execute(plan, backend="sim", subject=subject, repeat=False)
    times = [event.t for event in outcome.evidence.told("log") if event.data["text"] == "stalled"]
    assert outcome.virtual_s > 2.5
    assert 0 < min(times) < max(times) < 2.1e9
