"""A collection closes the sockets of abandoned clients.  So its time must not depend on what the code allocates."""

import knhk
from harness.fit.fit import RunTarget, plan_for
from harness.run.execution import execute
from harness.subjects.subject import read_subject
from tests.harness.lockstep.test_server_runs import pytestmark  # noqa: F401

ADAPTER = """
import os, weakref

kept = []
SIZE = os.path.getsize(__file__ + ".size")

def command(node):
    return ["sleep", "1000"]

class Client:
    elements = set()
    def __init__(self, node): pass
    def add(self, key, value): self.elements.add(value)
    def read(self, key):
        kept.extend([] for _ in range(SIZE))
        garbage = Client(None)
        garbage.itself = garbage
        weakref.finalize(garbage, print, "collected")
        print("read")
        return self.elements
"""


def test_collections_do_not_depend_on_allocations(tmp_path):
    (tmp_path / "adapter.py").write_text(ADAPTER)
    (tmp_path / "subject.toml").write_text('name = "x"\nadapter = "adapter.py"\ntypes = ["gset"]')
    subject = read_subject(tmp_path / "subject.toml")
    campaign = knhk.campaign("x", workloads=[{"type": "gset"}], cluster={"nodes": 1}, load={"duration_s": 2})
    plan = plan_for(campaign, 0, RunTarget("sim", subject), source="x")

    def lines_with(objects):
        (tmp_path / "adapter.py.size").write_bytes(bytes(objects))
        outcome = execute(plan, backend="sim", subject=subject, repeat=False)
        return [event.data["text"] for event in outcome.evidence.told("log")]

    few = lines_with(0)
    assert few == lines_with(1234) and "collected" in few
