"""Settings are drawn into the plan, shrink to their first choices, and stand in the schedule."""

import msgspec
import pytest

from harness.explain.render import failing_anomalies
from harness.explain.schedule import schedule_lines
from harness.fit.fit import SIMULATOR, RunTarget, plan_for
from harness.plan.check import check_plan
from harness.plan.plan import Plan, encode_plan
from harness.plan.settings import MESH_CHOICES, Setting, chosen_options
from harness.run.execution import execute
from harness.run.extra_runs import failed_start
from harness.shrink.shrink import Shrinker
from harness.shrink.simpler import with_usual_setting
from harness.support.errors import BadInput
from knhk_mesh.config import NodeConfig
from tests.harness.draws.subjects import box, plans
from tests.harness.search.test_swarms import campaign

CHOICES = '{ limits = { writes = { one_of = [1_000_000, 1] } }, colour = { one_of = ["red", "blue"] } }'


def test_the_subject_and_its_opening_have_the_first_choices(tmp_path):
    where = box(tmp_path, CHOICES)
    assert where.subject.options == {"limits": {"writes": 1_000_000}, "colour": "red"}
    assert all(setting.is_usual for plan in plans("opening-race", where, 6) for setting in plan.settings)


def test_a_failure_keeps_only_the_choice_that_it_needs(tmp_path):
    where = box(tmp_path, CHOICES)
    by_values = {tuple(one.value for one in plan.settings): plan for plan in plans("pauses", where, 16, outline=False)}
    assert execute(by_values[1_000_000, "blue"], subject=where.subject).verdict.validity == "valid"
    stored = msgspec.json.decode(encode_plan(by_values[1, "blue"]), type=Plan)
    assert "durability/stuck" in failing_anomalies(execute(stored, subject=where.subject).verdict)
    shrinker = Shrinker(stored, "durability/stuck", where=where)
    list(shrinker.steps())
    assert [setting.value for setting in shrinker.plan.settings] == [1, "red"]
    assert schedule_lines(shrinker.plan)[0].strip() == "with options.limits.writes = 1, in place of 1000000"


def test_a_failed_start_names_its_choice(tmp_path, monkeypatch):
    monkeypatch.setattr(failed_start, "SEEDS_IN_PYTHON", 1)  # no other seed would start
    where = box(tmp_path, "{ starts = { one_of = [true, false] } }")
    plan = next(plan for plan in plans("pauses", where, 8, outline=False) if not plan.settings[0].is_usual)
    with pytest.raises(BadInput, match=r"with options\.starts = false"):
        execute(plan, subject=where.subject)


@pytest.mark.parametrize("choices", ["[]", "5", "[2020-01-01]", "[nan]"])
def test_a_table_that_cannot_be_a_choice_goes_to_the_adapter(tmp_path, choices):
    subject = box(tmp_path, f"{{ size = {{ one_of = {choices} }} }}").subject
    assert list(subject.options["size"]) == ["one_of"] and not subject.option_choices


def test_a_choice_for_a_key_that_the_file_has_lost_is_left_out():
    settings = [Setting(("options", "gone"), 1, 2), Setting(("options", "a", "b"), 1, 2)]
    assert chosen_options({"a": 5}, settings) == {"a": 5}


def test_the_first_choices_are_what_the_mesh_has_without_a_draw():
    cluster = plans("halves", SIMULATOR, 1)[0].cluster
    config = NodeConfig(network="test", peers=(), faulty=0)
    for name, (usual, *_) in MESH_CHOICES.items():
        assert getattr(cluster, name, getattr(config, name)) == usual


def test_each_setting_of_the_mesh_is_drawn_and_leaves_a_plan_that_can_be_stored():
    drawn = plans("swarm-traps", SIMULATOR, 30, outline=False)
    drawn += plans("discovery", SIMULATOR, 4, outline=False)  # only nodes with discovery forget their peers
    assert {setting.name for plan in drawn for setting in plan.settings} == set(MESH_CHOICES)
    for plan in drawn:
        check_plan(plan, "drawn")
        for setting in plan.settings:
            check_plan(with_usual_setting(setting, plan), "shrunk")
    assert not any(plan.settings for plan in plans("swarm-gossip", RunTarget("local"), 6))


@pytest.mark.parametrize("seed", [1675, 3078, 5329])
def test_a_tiny_buffer_does_not_starve_a_workload_in_lockstep(seed):
    plan = plan_for(campaign("swarm-gossip"), seed, SIMULATOR, source="swarm-gossip")
    assert len({operation.type for operation in plan.operations if operation.at_ns == 0}) == 2
    assert plan.settings and "requests_waiting_max" not in {setting.name for setting in plan.settings}
    assert execute(plan, repeat=False).verdict.validity == "valid"
