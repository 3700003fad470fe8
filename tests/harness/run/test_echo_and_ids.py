"""The workloads echo and unique-ids in whole runs, with planted bugs and a user's workload of the same name."""

import pytest

import knhk
from harness.explain.render import failing_anomalies
from harness.plan.campaign import Campaign, Cluster, Load, WorkloadSpec
from harness.plan.compiler import compile_campaign
from harness.run.execution import execute
from harness.subjects.subject import Subject
from harness.support.places import ROOT

OWN_IDS = knhk.Workload(type="unique-ids", operations=lambda *_: [("generate", "own")] * 3, checker=lambda _: [])


class Correct:
    def __init__(self, config, records):
        self.name, self.count, self.last = config.name, 0, None

    def submit(self, now, request):
        self.count += 1
        answer = self.new_id() if request.action == "generate" and request.value is None else self.echo(request.value)
        self.last = request.value
        yield knhk.node.Answer(request, answer)

    def new_id(self):
        return {"node": self.name, "count": self.count}

    def echo(self, value):
        return value

    start = receive = timer = persisted = lambda *_: None


class EchoesOldValue(Correct):
    def echo(self, value):
        return self.last if self.count == 3 else value


class CountsAlone(Correct):
    def new_id(self):
        return {"count": self.count}


def verdict(node, *types):
    subject = Subject(name="s", python=f"{__name__}:{node.__name__}", types=types, file=ROOT / "subject.toml")
    workloads = tuple(WorkloadSpec(type=type, rate=20) for type in types)
    campaign = Campaign(name="c", shows="-", cluster=Cluster(nodes=2), load=Load(duration_s=1), workloads=workloads)
    return execute(compile_campaign(campaign, 0, source="c"), subject=subject).verdict


@pytest.mark.smoke
@pytest.mark.parametrize(
    ("type", "bug", "anomaly"),
    [("echo", EchoesOldValue, "echo/wrong-echo"), ("unique-ids", CountsAlone, "unique_ids/duplicate-id")],
)
def test_the_planted_bug_is_found_and_the_correct_node_passes(type, bug, anomaly):
    assert verdict(Correct, type).validity == "valid"
    assert list(failing_anomalies(verdict(bug, type))) == [anomaly]


def test_a_users_workload_of_the_same_name_is_not_judged_by_our_checker():
    assert verdict(Correct, "unique-ids", f"{__name__}:OWN_IDS").validity == "valid"
