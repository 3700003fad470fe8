"""A failure under random loss shrinks to the cited operations, although each deletion moves the losses."""

import pytest

from faults.words import ONE_LINK
from harness.explain.render import failing_anomalies
from harness.explain.schedule import size
from harness.fit.fit import RunTarget, plan_for
from harness.plan.campaign import campaign_from
from harness.run.execution import execute
from harness.shrink.certain_links import with_one_certain_link
from harness.shrink.smallest import find_smallest, found_lines
from harness.subjects.subject import read_subject

TARGET = "durability/lost-write"
SENDS_ONCE = """
import json
from knhk.node import Answer, Send


class Node:
    def __init__(self, config, records):
        self.peers, self.elements = config.peers, set()

    def start(self, *_):
        return []

    timer = persisted = start

    def receive(self, now, peer, frame):
        self.elements.add(json.loads(frame))
        return []

    def submit(self, now, request):
        if request.action == "add":
            self.elements.add(request.value)
            return [Answer(request), *(Send(peer, json.dumps(request.value).encode()) for peer in self.peers)]
        return [Answer(request, sorted(self.elements, key=repr))]
"""


@pytest.fixture(scope="module")
def where(tmp_path_factory):
    folder = tmp_path_factory.mktemp("once")
    (folder / "sends_once.py").write_text(SENDS_ONCE)
    (folder / "s.toml").write_text('name = "once"\npython = "sends_once:Node"\ntypes = ["gset"]')
    return RunTarget("sim", read_subject(folder / "s.toml"))


@pytest.fixture(scope="module")
def plan(where):
    tables = {
        "cluster": {"nodes": 2, "deadline_s": 0.2},
        "load": {"duration_s": 2},
        "workloads": [{"type": "gset", "rate": 100, "objects": 1}],
        "faults": [{"fault": "link", "loss": 0.02}],
    }
    return plan_for(campaign_from({"name": "x", "shows": "x", **tables}, source="x"), 1, where, source="x")


def test_a_rare_loss_becomes_one_add_on_a_link_that_loses_all(plan, where):
    smallest = find_smallest(plan, [TARGET], where=where)
    assert size(smallest.outcome.plan) == 2
    (planned,) = smallest.outcome.plan.faults
    assert planned.fault.loss == 1 and len(planned.fault.links) == 1
    assert f"{planned.fault.describe(ONE_LINK)} (from node" in "\n".join(found_lines(smallest))


def test_only_the_listed_checkers_get_a_harsher_fault(plan, where):
    run = execute(plan, subject=where.subject, repeat=False)
    assert list(with_one_certain_link(plan, run, TARGET))
    assert "set_full/lost" in failing_anomalies(run.verdict)
    assert not list(with_one_certain_link(plan, run, "set_full/lost"))
