"""The swarm for gossip draws a backlog above one message, and restarts after a clock has gone back."""

from functools import cache
from pathlib import Path

import pytest
from msgspec.structs import replace

from faults.kinds.skew import Skew
from harness.fit.fit import RunTarget, plan_for
from harness.plan.bundled import bundled_file
from harness.plan.campaign import read_campaign
from harness.plan.plan import link_limit
from harness.run.execution import execute
from harness.subjects.subject import REFERENCE, read_subject, subject_obstacles
from tests.further_cases import nightly

SWARM = read_campaign(bundled_file("swarm-gossip"))
ASYNC_SET = read_subject(Path(__file__).parents[3] / "docs/examples/async-set/subject.toml")
DATAGRAM_BYTES = 65_536


def plan_of(subject, seed):
    return plan_for(SWARM, seed, RunTarget("sim", subject), source="swarm")


def has_backlog(campaign):
    return any(spec.value_bytes for spec in campaign.workloads)


def has_step(campaign):
    return any(getattr(spec, "mode", "") == "step" for spec in campaign.faults)


@cache
def seeds_that(draw):
    return [seed for seed in range(40) if draw(SWARM.drawn(seed, "swarm")[0])]


def is_valid(subject, seed):
    validity = execute(plan_of(subject, seed), subject=subject, repeat=False).verdict.validity
    assert validity != "unknown"
    return validity == "valid"


def scuttle(directory, name):
    module = f"scuttle_{directory.name}"  # a process can import a name from only one folder
    (directory / f"{module}.py").write_text(Path(__file__).with_name("scuttle.py").read_text())
    (directory / f"{name}.toml").write_text(f'name = "{name}"\npython = "{module}:{name}"\ntypes = ["gset"]\n')
    return read_subject(directory / f"{name}.toml")


@pytest.mark.parametrize(
    ("bug", "draw"), [("GenerationFromTheClock", has_step), *nightly(("SkipsTheRest", has_backlog))]
)
def test_the_bug_is_found_by_seeds_that_correct_nodes_pass(tmp_path, bug, draw):
    seeds = seeds_that(draw)[:3]
    assert not all(is_valid(scuttle(tmp_path, bug), seed) for seed in seeds)
    assert all(is_valid(scuttle(tmp_path, "Node"), seed) for seed in seeds)
    assert is_valid(REFERENCE, seeds[0])


@pytest.mark.parametrize("tolerates", [(), ("skew",)])
def test_a_clock_stays_wrong_only_for_a_subject_that_claims_skew(tolerates):
    plan = plan_of(replace(ASYNC_SET, tolerates=tolerates), seeds_that(has_step)[0])
    steps = [planned for planned in plan.faults if isinstance(planned.fault, Skew) and planned.fault.mode == "step"]
    assert len(steps) == len(tolerates)


@pytest.mark.parametrize(
    ("types", "takes", "is_large"),
    [
        (("gset",), ("objects", "long-strings"), True),
        (("owned-keys",), ("objects", "integers"), True),
        (("gset",), ("objects", "integers"), False),
        (("gcounter",), ("objects", "long-strings"), False),
        ((), ("objects", "integers"), False),
    ],
)
def test_the_backlog_suits_each_subject(types, takes, is_large):
    subject = replace(ASYNC_SET, types=types, takes=takes, tolerates=(), offers=("members",))
    plan = plan_of(subject, seeds_that(has_backlog)[0])
    assert not subject_obstacles(plan, subject)
    written_bytes = sum(len(op.value) for op in plan.operations if isinstance(op.value, str))
    assert (written_bytes > DATAGRAM_BYTES) == is_large


def test_large_values_never_meet_small_frames():
    subject = replace(ASYNC_SET, tolerates=("small-frames",))
    seeds = [seed for seed in range(200) if has_backlog(SWARM.drawn(seed, "swarm")[0])]
    assert not any(link_limit(plan_of(subject, seed).faults) for seed in seeds)
