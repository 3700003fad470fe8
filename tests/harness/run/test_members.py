"""The fault `member` changes the voters of a running cluster, and keeps a correct system valid."""

from pathlib import Path

import pytest
from msgspec.structs import replace

import knhk
from checkers.history import FaultEvent
from harness.fit.fit import RunTarget, plan_for
from harness.fit.runnable.obstacles import campaign_obstacles
from harness.plan.bundled import bundled
from harness.plan.campaign import read_campaign
from harness.run.execution import execute
from harness.subjects.subject import REFERENCE, read_subject
from harness.support.errors import BadInput
from tests.further_cases import nightly

ADAPTER = Path(__file__).with_name("changing_raft.py")
EXAMPLES = Path(__file__).parents[3] / "docs" / "examples"
SWARM = read_campaign(bundled()["swarm-members"])
REPLACE = {"fault": "member", "nodes": [1], "start_s": 0.5, "duration_s": 0.5}
SLOW_DISK = {"fault": "slow-disk", "nodes": [1], "delay_ms": 20, "start_s": 0.5, "duration_s": 0.5}


@pytest.fixture
def raft(tmp_path):
    lines = ['name = "raft"', f'adapter = "{ADAPTER}"', 'types = ["register"]', 'offers = ["leader"]']
    (tmp_path / "subject.toml").write_text("\n".join([*lines, 'tolerates = ["rejoins"]', "deadline_s = 2"]))
    return read_subject(tmp_path / "subject.toml")


def run(subject, campaign, *, seed=1, bug=""):
    subject = replace(subject, options={"bug": bug})
    return execute(plan_for(campaign, seed, RunTarget(subject=subject), source="x"), subject=subject, repeat=False)


def with_faults(*faults, nodes=3):
    tables = {"cluster": {"nodes": nodes, "deadline_s": 2}, "load": {"duration_s": 3}, "faults": list(faults)}
    return knhk.campaign("x", workloads=[{"type": "register", "rate": 30, "clients": 12}], **tables)


def told(outcome, *names):
    return [(event.name, event.node) for event in outcome.evidence.told(*names)]


def reasons(outcome):
    return " ".join(note for result in outcome.verdict.results for note in result.notes)


def test_a_correct_raft_passes_the_bundled_campaign(raft):
    outcome = run(raft, SWARM, seed=0)
    assert outcome.verdict.validity == "valid"
    assert len(told(outcome, "expected")) >= 3


def test_the_bundled_campaign_finds_a_quorum_that_is_wrong_for_an_even_number_of_voters(raft):
    outcome = run(raft, SWARM, seed=4, bug="half-is-enough")
    assert "not-linearizable" in {anomaly.name for result in outcome.verdict.results for anomaly in result.anomalies}


@pytest.mark.parametrize(("back", "core"), [("wiped", [0, 1, 2]), ("kept", [0, 1, 2]), ("never", [0, 2])])
def test_only_a_node_that_is_back_gets_final_reads(raft, back, core):
    outcome = run(raft, with_faults({**REPLACE, "back": back}), bug="ends-when-removed")
    assert outcome.verdict.validity == "valid"
    assert sorted({op.node for op in outcome.evidence.operations if op.final}) == core
    assert told(outcome, "crashed") == [("crashed", 1)]
    joins = [event.data["text"].strip() for event in outcome.evidence.told("log")]
    assert joins == {"wiped": ["joins 3, empty"], "kept": ["joins 3, with state"], "never": []}[back]


def test_the_leader_can_be_removed(raft):
    outcome = run(raft, with_faults({"fault": "member", "leader": True, "start_s": 0.5, "duration_s": 0.5}))
    assert outcome.verdict.validity == "valid"
    ((_, node),) = told(outcome, "excused")
    assert outcome.evidence.header.faults[0].what.startswith("remove the leader from the members")
    assert outcome.evidence.header.faults[0].what.endswith(f"(node {node} leads)")


@pytest.mark.parametrize(("nodes", "second"), [(3, "expected"), (5, "excused")])
def test_only_a_minority_is_out_at_a_time(raft, nodes, second):
    outcome = run(raft, with_faults(REPLACE, {**REPLACE, "nodes": [2]}, nodes=nodes))
    assert outcome.verdict.validity == "valid"
    assert told(outcome, "excused", "expected")[1][0] == second


def test_a_change_without_a_majority_is_finished_at_the_heal_and_wipes_no_voter(raft):
    apart = {"fault": "partition", "groups": [[0], [1], [2]], "start_s": 2}
    outcome = run(raft, with_faults(apart, {**REPLACE, "start_s": 2.1}))
    assert outcome.verdict.validity == "valid"
    stages = {(event.fault, event.stage): event for _, event in outcome.evidence.faults}
    assert stages["member-1", "lifted"].evidence["unknown"] > 0
    assert [*outcome.evidence.told("started")][-1].t > stages["cut-0", "lifted"].t


@pytest.mark.parametrize(
    ("bug", "required", "validity", "said"),
    [
        ("refuses", False, "valid", ""),
        ("refuses", True, "unknown", "remove_member was refused: not today"),
        ("raises", False, "unknown", "remove_member of node 1 was not confirmed"),
    ],
)
def test_without_a_confirmed_removal_the_node_is_left_alone(raft, bug, required, validity, said):
    outcome = run(raft, with_faults({**REPLACE, "required": required}), bug=bug)
    assert outcome.verdict.validity == validity and said in reasons(outcome)
    assert len(told(outcome, "started")) == 3
    assert [event.stage for event in outcome.history.events if isinstance(event, FaultEvent)][-1] == "skipped"


def test_a_joiner_that_ends_even_after_the_heal_has_crashed(raft):
    outcome = run(raft, with_faults(REPLACE), bug="cannot-join")
    assert outcome.verdict.validity == "invalid"
    assert [crash.node for crash in outcome.evidence.crashes] == [1] and len(told(outcome, "crashed")) > 2


def test_a_joiner_that_has_stored_its_old_identity_is_replaced_anew(raft):
    outcome = run(raft, with_faults(REPLACE), bug="old-identity")
    assert outcome.verdict.validity == "valid" and told(outcome, "crashed") == [("crashed", 1)]


@pytest.mark.parametrize("start_s", [0.3, *nightly(0.8)])
@pytest.mark.parametrize(
    ("fault", "other"), [(REPLACE, "kill"), (REPLACE, "pause"), (REPLACE, "slow-disk"), (SLOW_DISK, "kill")]
)
def test_another_fault_may_overlap_on_the_node(raft, fault, other, start_s):
    overlap = {"fault": other, "nodes": [1], "start_s": start_s, "duration_s": 0.4, "required": False}
    outcome = run(raft, with_faults({**fault, "required": False}, overlap))
    assert outcome.verdict.validity == "valid", reasons(outcome)


def test_a_subject_without_the_methods_skips_the_campaign_aloud():
    for subject in (REFERENCE, read_subject(EXAMPLES / "raft/subject.toml")):
        assert f"{subject.name} has no add_member and remove_member" in campaign_obstacles(
            SWARM, RunTarget(subject=subject), source="x"
        )
    assert "member-changes" in read_subject(EXAMPLES / "etcd/subject.toml").offers


def test_actions_of_a_workload_are_no_changes_of_members(raft, tmp_path):
    methods = "".join(f"    def {verb}_member(self, group, user): ...\n" for verb in ("add", "remove"))
    (tmp_path / "groups.py").write_text(f"class Client:\n{methods}")
    raft.file.write_text(raft.file.read_text().replace(str(ADAPTER), "groups.py"))
    assert "member-changes" not in read_subject(raft.file).offers


@pytest.mark.parametrize(("nodes", "named", "said"), [(2, [1], "three nodes"), (5, [1, 2], "exactly one")])
def test_a_change_that_is_not_possible_is_bad_input(raft, nodes, named, said):
    with pytest.raises(BadInput, match=said):
        run(raft, with_faults({**REPLACE, "nodes": named}, nodes=nodes))


def test_the_members_are_the_nodes_of_the_first_role(raft):
    raft.file.write_text(f"{raft.file.read_text()}\n[roles.voter]\nnodes = 3\n[roles.other]\nnodes = 2\n")
    subject = read_subject(raft.file)
    plan = plan_for(SWARM, 25, RunTarget(subject=subject), source="x")
    assert {fault.fault.nodes for fault in plan.faults if fault.id.startswith("member")} <= {(0,), (1,), (2,)}
    with pytest.raises(BadInput, match="first role"):
        run(subject, with_faults({**REPLACE, "nodes": [4]}, nodes=5))
