"""A stored plan keeps its meaning when the subject's roles change."""

import pytest
from msgspec.structs import replace

from faults.kinds.dns import Dns
from harness.fit.fit import plan_for
from harness.fit.replay.changed_roles import with_changed_roles
from harness.fit.runnable.obstacles import plan_obstacles
from harness.plan.campaign import parse_campaign
from harness.run.target import where_to

ADAPTER = (
    "class Sets:\n    def add(self, key, value): ...\n    def read(self, key): ...\n\nasync def start(node): ...\n"
)
CAMPAIGN = """
name = "outage"
shows = "No add is lost."
load.duration_s = 2
workloads = [{ type = "gset", rate = 10 }]
faults = [
    { fault = "kill", role = "db", start_s = 0.5, duration_s = 0.1 },
    { fault = "partition", role = "db", start_s = 1, duration_s = 0.5 },
]
"""
WORKER = "{ load = false, final_reads = false }"


@pytest.fixture
def where_with(tmp_path):
    def where_with(roles):
        (tmp_path / "adapter.py").write_text(ADAPTER)
        lines = ['name = "shop"', 'adapter = "adapter.py"', 'types = ["gset"]']
        lines += [f"roles.{name} = {table}" for name, table in roles.items()]
        (tmp_path / "subject.toml").write_text("\n".join(lines))
        return where_to("sim", tmp_path / "subject.toml")

    return where_with


@pytest.fixture
def plan(where_with):
    where = where_with({"front": "{ nodes = 2 }", "db": WORKER})
    return plan_for(parse_campaign(CAMPAIGN, source=""), 0, where, source="")


@pytest.mark.parametrize(
    ("roles", "fronts", "databases"),
    [
        ({"front": "{ nodes = 2 }", "db": WORKER, "mailer": WORKER}, {0, 1}, {2}),
        ({"mailer": WORKER, "db": WORKER, "front": "{ nodes = 2 }"}, {2, 3}, {1}),
        ({"api": "{ nodes = 2 }", "postgres": WORKER, "mailer": WORKER}, {0, 1}, {2}),
        ({"front": "{ nodes = 1 }", "db": "{ nodes = 2, load = false, final_reads = false }"}, {0}, {1, 2}),
    ],
)
def test_steps_move_with_their_roles(plan, where_with, roles, fronts, databases):
    subject = where_with(roles).subject
    moved, sentence = with_changed_roles(plan, subject)
    assert sentence and not plan_obstacles(moved, "sim", subject)
    assert {op.node for op in moved.operations} == set(moved.core) == fronts
    kill, partition = (planned.fault for planned in moved.faults)
    assert set(kill.nodes) == databases
    others = set(range(moved.cluster.nodes)) - databases
    assert {(database, other) for database in databases for other in others} <= set(partition.links)


def test_a_plan_whose_fault_needs_a_removed_role_cannot_run(plan, where_with):
    subject = where_with({"front": "{ nodes = 2 }", "api": "{}"}).subject
    assert with_changed_roles(plan, subject) == (plan, None)
    assert plan_obstacles(plan, "sim", subject) == ["shop has other roles than the plan"]


def test_failed_lookups_follow_the_role_whose_names_they_hit(plan, where_with):
    plan = replace(plan, faults=(replace(plan.faults[0], fault=Dns(nodes=(0,), of=(2,))),))
    moved, _ = with_changed_roles(plan, where_with({"front": "{ nodes = 3 }", "db": WORKER}).subject)
    assert moved.faults[0].fault == Dns(nodes=(0,), of=(3,))


def test_a_plan_of_the_same_roles_stays(plan, where_with):
    assert with_changed_roles(plan, where_with({"front": "{ nodes = 2 }", "db": WORKER}).subject) == (plan, None)
