"""A method that has returned has not yet taken effect.  Only `leader` and `members` can show that."""

import pytest

import knhk
from harness.explain.summary import summary_lines
from harness.fit.fit import RunTarget, plan_for
from harness.outcome.evidence import claim_caveats, facts_of_run
from harness.run.execution import execute
from harness.subjects.claims import claims_of
from harness.subjects.subject import read_subject
from tests.harness.aio.programs_here import a_program

PROGRAM = """
import json
import knhk

class Node:
    def __init__(self, node):
        self.node, self.file = node, node.shared / "state"

    def state(self):
        return json.loads(self.file.read_text()) if self.file.exists() else {"leader": 0, "removed": None, "set": []}

    def change(self, **fields):
        self.file.write_text(json.dumps(self.state() | fields))

    def add(self, key, value):
        self.change(set=[*self.state()["set"], [key, value]])

    def read(self, key):
        return [value for its_key, value in self.state()["set"] if its_key == key]

    def leader(self):
        return self.node.nodes[self.state()["leader"]].ip

    def members(self):
        return [node.ip for node in self.node.nodes if node.number != self.state()["removed"]]

    def step_down(self):
        if self.node.options["works"]:
            self.change(leader=1)

    def remove_member(self, node):
        if self.node.options["works"]:
            self.change(removed=node.number)

    def add_member(self, node):
        self.change(removed=None)

async def start(node):
    return Node(node)
"""
STEP_DOWN = {"fault": "operator", "action": "step_down", "leader": True, "start_s": 0.5}
MEMBER = {"fault": "member", "nodes": [2], "start_s": 0.5, "duration_s": 0.5}


def run(directory, fault, *, works, offers='["leader"]'):
    keys = f'offers = {offers}\noperator_actions = ["step_down"]\ndurable = false\nnetworked = false'
    subject = read_subject(a_program(directory, PROGRAM, toml=f"{keys}\noptions.works = {str(works).lower()}"))
    tables = {"cluster": {"nodes": 3}, "load": {"duration_s": 2}, "workloads": [{"type": "gset", "rate": 10}]}
    plan = plan_for(knhk.campaign("x", faults=[fault], **tables), 0, RunTarget(subject=subject), source="x")
    result = execute(plan, subject=subject, repeat=False)
    faults_line = next(line for line in summary_lines(result.history, result.verdict) if "faults:" in line)
    return result, faults_line, claims_of(subject)


@pytest.mark.parametrize(
    ("works", "words"),
    [(True, "took effect: step_down"), (False, "only called: step_down (the leader did not change)")],
)
def test_an_action_on_the_leader_takes_effect_only_if_the_leader_changes(tmp_path, works, words):
    result, faults_line, _ = run(tmp_path, STEP_DOWN, works=works)
    assert result.verdict.validity == "valid" and words in faults_line
    assert ("leader" in facts_of_run(result, []).faults) == works


@pytest.mark.parametrize(("works", "validity"), [(True, "valid"), (False, "unknown")])
def test_a_removed_node_must_leave_the_members(tmp_path, works, validity):
    result, faults_line, _ = run(tmp_path, MEMBER, works=works, offers='["members"]')
    assert (result.verdict.validity, "took effect: member" in faults_line) == (validity, works)


def test_without_members_the_run_and_its_claim_say_that_the_method_was_only_called(tmp_path):
    result, faults_line, claims = run(tmp_path, MEMBER, works=False)
    assert "0 of 1 took effect; only called: remove_member" in faults_line
    assert "only called: remove_member" in claim_caveats(claims, result)["member changes"]
