"""Swarms give an operator's actions and restarts to the subjects that can get them, and change nothing for others."""

import pytest

from faults.kinds import kind_of
from faults.roles import Role
from faults.swarm import Swarm
from harness.fit.checks.claims import _table_index
from harness.fit.fit import RunTarget, plan_for
from harness.plan.bundled import bundled
from harness.plan.campaign import read_campaign
from harness.subjects.subject import read_subject
from harness.support.errors import BadInput

UPKEEP = Swarm(upkeep=("operator", "restart"))


def tables_of(swarm, seeds=range(8), **cluster):
    return [table for seed in seeds for table in swarm.tables(nodes=4, seed=seed, load_s=5, **cluster)]


def subject_with(directory, keys):
    (directory / "adapter.py").write_text("def command(node): ...")
    (directory / "subject.toml").write_text(f'name = "x"\ntypes = ["register"]\n{keys}')
    return read_subject(directory / "subject.toml")


def test_upkeep_only_takes_the_place_of_drawn_faults():
    pairs = list(zip(tables_of(Swarm()), tables_of(UPKEEP), strict=True))
    assert all((old.start_s, old.duration_s) == (new.start_s, new.duration_s) for old, new in pairs)
    assert {kind_of(new) for old, new in pairs if new != old} == {"operator", "restart"}
    assert {new.crash for _, new in pairs if kind_of(new) == "operator"} == {"none", "kill", "power-loss"}


def test_upkeep_does_only_what_the_first_role_allows():
    roles = [Role(name="store", nodes=(0, 1), faults=("operator", "pause")), Role(name="front", nodes=(2, 3))]
    upkeep = [table for table in tables_of(UPKEEP, roles=roles) if kind_of(table) in UPKEEP.upkeep]
    assert {(kind_of(table), table.crash, *table.nodes) for table in upkeep} == {
        ("operator", "none", 0),
        ("operator", "none", 1),
    }


@pytest.mark.parametrize("actions", [[], ["defragment", "hand_over"]])
def test_a_bundled_swarm_draws_the_actions_that_the_subject_names(tmp_path, actions):
    where = RunTarget("local", subject_with(tmp_path, f'adapter = "adapter.py"\noperator_actions = {actions}'))
    campaign = read_campaign(bundled()["swarm-consensus"])
    faults = [planned.fault for seed in range(4) for planned in plan_for(campaign, seed, where, source="").faults]
    assert {fault.action for fault in faults if kind_of(fault) == "operator"} == set(actions)


@pytest.mark.parametrize(
    ("keys", "problem"),
    [
        ('python = "mesh:Node"\noperator_actions = ["defragment"]', "is for an adapter"),
        ('adapter = "adapter.py"\noperator_actions = ["defragment()"]', "not the name of a method"),
        ('adapter = "adapter.py"\noperator_actions = ["leave"]', "another purpose"),
    ],
)
def test_a_wrong_action_is_refused_with_its_place(tmp_path, keys, problem):
    with pytest.raises(BadInput, match=rf"operator_actions\[0\]: .*{problem}"):
        subject_with(tmp_path, keys)


@pytest.mark.parametrize("fault_id", ["cut-3", "slow-disk-3", "slow-disk-3.12"])
def test_the_id_of_a_fault_names_its_table(fault_id):
    assert _table_index(fault_id) == "3"
