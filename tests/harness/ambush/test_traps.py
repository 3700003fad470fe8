"""A subject without a leader is struck just after a message."""

from pathlib import Path

import pytest
from msgspec.structs import replace

from checkers.history import FaultEvent
from faults.roles import Role
from harness.explain.render import failing_anomalies
from harness.fit.fit import RunTarget
from harness.run.execution import execute
from harness.run.reactive.ambush import NO_MESSAGES
from harness.search.seeds.seed import run_seed
from harness.subjects.subject import read_subject
from harness.support.places import ROOT
from tests.harness.ambush.rafts import ambush_plan
from tests.harness.search.test_swarms import campaign

SEEDS = range(6)


def courier(directory, name):
    module = f"courier_{directory.name}"
    (directory / f"{module}.py").write_text(Path(__file__).with_name("courier.py").read_text())
    (directory / "subject.toml").write_text(f'name = "courier"\npython = "{module}:{name}"\ntypes = ["gset"]')
    return read_subject(directory / "subject.toml")


@pytest.mark.parametrize(("name", "is_found"), [("HastyCourier", True), ("Courier", False)])
def test_a_power_loss_between_a_confirmation_and_its_sync_is_found(name, is_found, tmp_path):
    subject = courier(tmp_path, name)
    verdicts = [execute(ambush_plan(subject, seed, "swarm-traps"), subject=subject).verdict for seed in SEEDS]
    assert any("convergence/diverged" in failing_anomalies(verdict) for verdict in verdicts) == is_found
    assert is_found or {verdict.validity for verdict in verdicts} == {"valid"}


def test_a_role_gets_only_the_faults_that_it_allows(tmp_path):
    subject = courier(tmp_path, "Courier")
    hit = set()
    for seed in SEEDS:
        plan = ambush_plan(subject, seed, "swarm-traps")
        others = tuple(range(1, plan.cluster.nodes))
        roles = (Role(name="worker", nodes=(0,), faults=("kill",)), Role(name="store", nodes=others, faults=()))
        run = execute(replace(plan, roles=roles), subject=subject)
        entries = (event.entry for event in run.history.events if isinstance(event, FaultEvent) and event.entry)
        hit |= {(entry.what, entry.nodes) for entry in entries}
    assert hit == {("kill node 0", (0,))}


def test_nodes_that_send_each_other_nothing_are_skipped_and_not_unknown():
    subject = replace(read_subject(ROOT / "docs/examples/unique-ids/subject.toml"), networked=True)
    result = run_seed(campaign("swarm-traps"), 0, RunTarget("sim", subject), None)
    assert result.lacking == [NO_MESSAGES]
