"""The time that the observer needs for many objects is not the subject's."""

import pytest

from harness.explain.render import failing_anomalies
from tests.further_cases import nightly
from tests.harness.aio.programs_here import a_program, run_alone

SLOW = """
import asyncio, time
async def start(node):
    return Slow(node)

class Slow:
    def __init__(self, node):
        self.number, self.until = node.number, time.monotonic() + 2 + node.options["apart_s"]

    def add(self, key, value): ...

    async def read(self, key):
        await asyncio.sleep(0.05)
        return [self.number] if time.monotonic() < self.until else []
"""


@pytest.mark.parametrize(("apart_s", "is_late"), [*nightly((0, False)), (0.5, False), (1.5, True)])
def test_only_nodes_that_differ_after_the_deadline_are_late(tmp_path, apart_s, is_late):
    subject = a_program(tmp_path, SLOW, toml=f"options.apart_s = {apart_s}")
    workloads = [{"type": "gset", "objects": 60}]
    run = run_alone(subject, cluster={"nodes": 2, "deadline_s": 1}, workloads=workloads)
    found = [name for name in failing_anomalies(run.verdict) if name.startswith("convergence")]
    assert found == ["convergence/late"] * is_late
