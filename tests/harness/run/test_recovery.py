"""A valid run needs evidence: progress under the faults, and service after them."""

import shutil
from pathlib import Path

import pytest
from msgspec.structs import replace

import harness
import knhk
from checkers.compose import check
from checkers.history import NetworkEntry
from harness.fit.fit import RunTarget, plan_for
from harness.fit.runnable.obstacles import campaign_obstacles
from harness.plan.campaign import read_campaign
from harness.run.execution import execute
from harness.subjects.subject import read_subject
from tests.harness.aio.programs_here import a_program
from tests.harness.namespaces import servers_here

PARTITION = {"fault": "partition", "groups": [[0, 1], [2]], "start_s": 1.5, "duration_s": 1}
AGAIN = {**PARTITION, "start_s": 3}
STUCK = "self.timed_out_at is not None"


def run(directory, admit="pass", *, more="", type="register", faults=(PARTITION,), seconds=4.5, nodes=3, **workload):
    shutil.copy(Path(__file__).with_name("one_copy.py"), directory)
    source = "from one_copy import *\n"
    source += f"class Subject(OneCopy):\n    async def admit(self, action):\n        {admit}\n"
    source += f"async def start(node):\n    return await Subject.on(node)\n{more}"
    tables = {"cluster": {"nodes": nodes}, "load": {"duration_s": seconds}, "faults": list(faults)}
    campaign = knhk.campaign("x", workloads=[{"type": type, "rate": 20, "objects": 2, **workload}], **tables)
    subject = read_subject(a_program(directory, source, type=type))
    return execute(plan_for(campaign, 1, RunTarget(subject=subject), source="x"), subject=subject, repeat=False)


def refuses(condition):
    return f"if {condition}: raise Refused('read-only')"


def result_of(outcome, checker):
    return next(result for result in outcome.verdict.results if result.checker == checker)


@pytest.mark.parametrize(
    ("type", "condition", "action", "nodes"),
    [
        pytest.param("register", f"{STUCK} and action != 'read'", "write", [0, 1, 2], marks=pytest.mark.smoke),
        ("register", f"{STUCK} and action != 'read' and self.node.number == 2", "write", [2]),
        ("register", f"{STUCK} and action != 'read' and self.node.number", "write", [1, 2]),
        ("register", f"{STUCK} and action == 'read'", "read", [0, 1, 2]),
        ("register", f"{STUCK} and action != 'read' and self.now < self.timed_out_at + 15", "write", [0, 1, 2]),
        ("register", f"self.node.number or ({STUCK} and action != 'read')", "write", [0, 1, 2]),
        ("register", f"{STUCK} and action == 'cas'", "cas", [0, 1, 2]),
        ("lock", f"{STUCK} and self.now > 3.5 and action == 'release'", "release", [0, 1, 2]),
        ("lock", f"{STUCK} and self.now > 3.5", "acquire", [0, 1, 2]),
        ("lock", f"{STUCK} and self.node.number == 2", "acquire", [2]),
    ],
)
def test_a_node_that_does_not_serve_again_is_invalid(tmp_path, type, condition, action, nodes):
    outcome = run(tmp_path, refuses(condition), type=type)
    anomaly = result_of(outcome, "recovery").anomalies[0]
    assert (anomaly.name, anomaly.data["action"], anomaly.data["nodes"]) == ("not-recovered", action, nodes)
    assert 'clients got "read-only"' in anomaly.message


@pytest.mark.parametrize(
    ("answer", "validity_by_loss"),
    [("await asyncio.sleep(100)", {0.3: "unknown", 0.05: "invalid"}), ("raise Refused('read-only')", {0.3: "invalid"})],
    ids=["timeouts", "refusals"],
)
def test_time_outs_prove_nothing_while_the_network_loses_much(tmp_path, answer, validity_by_loss):
    history = run(tmp_path, f"if {STUCK} and action != 'read': {answer}").history
    for loss, validity in validity_by_loss.items():
        history.header = replace(history.header, network=NetworkEntry(loss=loss))
        (found,) = check(history, names=["recovery"]).results
        assert found.validity == validity, loss


@pytest.mark.parametrize(
    ("condition", "reads", "validity"), [(STUCK, 0, "invalid"), ("False", 0, "valid"), ("True", 0.5, "unknown")]
)
def test_reads_must_succeed_after_faults_if_writes_did_unless_they_never_worked(tmp_path, condition, reads, validity):
    outcome = run(tmp_path, refuses(f"{condition} and action == 'read'"), reads=reads)
    assert outcome.verdict.validity == validity
    anomalies = result_of(outcome, "recovery").anomalies
    assert {anomaly.data["action"] for anomaly in anomalies} == ({"read"} if validity == "invalid" else set())


def test_an_object_that_is_gone_is_invalid_although_no_final_read_shows_a_loss(tmp_path):
    outcome = run(tmp_path, f"if {STUCK}: raise LookupError('no such stream')")
    anomalies = result_of(outcome, "recovery").anomalies
    assert outcome.verdict.validity == "invalid"
    assert {anomaly.data["action"] for anomaly in anomalies} == {"read", "write"}
    assert all("no such stream" in anomaly.message for anomaly in anomalies)


@pytest.mark.parametrize(
    ("type", "admit", "workload"),
    [
        ("register", "pass", {}),
        ("register", "pass", {"reads": 0}),
        ("register", refuses("4.4 < self.now < 11"), {}),
        ("register", refuses("self.node.number and action != 'read'"), {}),
        ("register", refuses("self.node.number"), {}),
        ("register", refuses("self.node.number != (self.now > 2)"), {}),
        ("register", "await self.lose(0.6 * (4.4 < self.now < 20))", {"objects": 8}),
        ("lock", "pass", {}),
        ("lock", refuses("self.node.number != (self.now > 2)"), {}),
    ],
    ids=[
        "correct",
        "only writes",
        "back within the deadline",
        "only the leader writes",
        "only the leader serves",
        "another leader serves",
        "most requests are lost for a while",
        "a lock",
        "a lock with another leader",
    ],
)
def test_a_correct_system_is_valid(tmp_path, type, admit, workload):
    verdict = run(tmp_path, admit, type=type, **workload).verdict
    assert verdict.validity == "valid", [result for result in verdict.results if result.validity != "valid"]


def test_one_answer_is_not_enough_if_the_other_nodes_raise_exceptions(tmp_path):
    outcome = run(tmp_path, "assert not self.node.number")
    assert outcome.verdict.validity == "unknown"
    assert "no final read of nodes [1, 2]" in result_of(outcome, "convergence").notes[0]


def test_a_plan_without_the_field_gets_no_new_write(tmp_path):
    outcome = run(tmp_path, refuses(f"{STUCK} and action != 'read'"))
    replayed = execute(replace(outcome.plan, recovery=None), subject=read_subject(tmp_path / "subject.toml"))
    assert outcome.evidence.recovery and not replayed.evidence.recovery


MARKS = "def recover(nodes):\n    (nodes[0].shared / 'repaired').touch()\n"
UNREPAIRED = "self.now > 4.4 and not (self.node.shared / 'repaired').exists()"


@pytest.mark.parametrize(
    ("condition", "more"),
    [
        (UNREPAIRED, MARKS),
        (f"{UNREPAIRED} and action != 'read'", MARKS),
        (f"{STUCK} and self.node.number == 2", "async def recover(nodes):\n    return nodes[2:]"),
    ],
    ids=["nothing is served", "no write is served", "a restart helps"],
)
def test_recover_does_what_an_operator_would_and_the_verdict_says_so(tmp_path, condition, more):
    outcome = run(tmp_path, refuses(condition), more=more)
    assert outcome.verdict.validity == "valid"
    assert "recover was needed" in result_of(outcome, "recovery").notes[0]


def test_recover_is_not_called_without_need_and_excuses_nothing_if_it_does_not_help(tmp_path):
    assert not [*run(tmp_path, more=MARKS).evidence.told("recover")]
    assert run(tmp_path, refuses("self.now > 4.4"), more=MARKS).verdict.validity == "invalid"
    failed = result_of(run(tmp_path, refuses("self.now > 4.4"), more="def recover(nodes):\n    typo"), "recovery")
    assert failed.validity == "unknown" and "NameError" in failed.notes[0]


BOOTSTRAP = """
serve = command
def command(node):
    refuses = (node.shared / node.name).exists() and not (node.shared / "bootstrap").exists()
    (node.shared / node.name).touch()
    return "false" if refuses else serve(node)
"""


@servers_here.needs_namespaces
@pytest.mark.parametrize("has_recover", [True, False])
def test_servers_may_refuse_a_restart_until_recover_bootstraps_them(tmp_path, has_recover):
    code = BOOTSTRAP + "def recover(nodes):\n    (nodes[0].shared / 'bootstrap').touch()\n" * has_recover
    kill = '{ fault = "kill", nodes = [0, 1], start_s = 1, duration_s = 0.2 }'
    subject = servers_here.a_server(tmp_path, code=code)
    outcome = servers_here.run(subject, kill, nodes=2, deadline_s=4 if has_recover else 0.5)
    assert result_of(outcome, "crashes").validity == ("valid" if has_recover else "invalid")
    assert ("recover was needed" in str(result_of(outcome, "recovery").notes)) == has_recover
    assert not result_of(outcome, "recovery").anomalies


@pytest.mark.parametrize(
    ("admit", "options", "reason"),
    [
        (refuses("1.4 < self.now < 4.2"), {"faults": (PARTITION, AGAIN)}, "during or between the faults"),
        pytest.param(refuses("1.4 < self.now < 5"), {}, "during or between the faults", marks=pytest.mark.smoke),
        (
            refuses("1.2 < self.now < 4.2"),
            {"faults": ({**PARTITION, "start_s": 0.5, "duration_s": 0.5}, PARTITION, AGAIN)},
            "which covered 2 of 3 faults",
        ),
        ("assert action != 'cas'", {}, "no cas succeeded"),
        (refuses("action == 'write'"), {}, "no write succeeded"),
        ("await asyncio.sleep(0.8)", {}, "never began"),
    ],
)
def test_a_run_without_progress_is_unknown(tmp_path, admit, options, reason):
    result = result_of(run(tmp_path, admit, **options), "progress")
    assert result.validity == "unknown" and reason in result.notes[0]


@pytest.mark.parametrize(
    ("admit", "faults"),
    [
        (refuses("1.4 < self.now < 2.7"), (PARTITION,)),
        (refuses("1.4 < self.now < 2.6 or 2.95 < self.now < 4.1"), (PARTITION, AGAIN)),
        (refuses("action == 'cas'"), (PARTITION,)),
    ],
)
def test_a_system_may_refuse_during_its_faults(tmp_path, admit, faults):
    assert run(tmp_path, admit, faults=faults).verdict.validity == "valid"


@pytest.mark.parametrize(
    ("type", "reasons"),
    [("register", ["program needs a majority, and the campaign is for systems that need none"]), ("orset", [])],
)
def test_a_campaign_without_a_majority_is_skipped_for_linearizable_types(tmp_path, type, reasons):
    subject = read_subject(a_program(tmp_path, "async def start(node): ...", type=type))
    backlog = read_campaign(Path(harness.__file__).with_name("campaigns") / "network/backlog.toml")
    assert campaign_obstacles(backlog, RunTarget(subject=subject), source="backlog") == reasons


def test_a_refused_write_that_took_effect_is_named(tmp_path):
    more = "async def write(self, key, value):\n    await OneCopy.write(self, key, value)\n"
    more += "    if value % 3 == 0: raise Refused('too slow')\nSubject.write = write"
    message = result_of(run(tmp_path, more=more), "linearizable").anomalies[0].message
    assert "had refused that write with 'too slow'" in message


def test_only_the_kinds_of_writes_that_were_served_follow(tmp_path):
    def sent(outcome):
        assert outcome.verdict.validity == "valid"
        return {op.action for op in outcome.evidence.recovery}

    outcome = run(tmp_path)
    assert sent(outcome) == {"write", "read", "cas"} and all(op.ok for op in outcome.evidence.recovery)
    (tmp_path / "other").mkdir()
    assert sent(run(tmp_path / "other", more="Subject.cas = None")) == {"write", "read"}


def test_one_follower_that_fails_each_cas_after_a_time_out_is_invalid(tmp_path):
    outcome = run(tmp_path, refuses(f"{STUCK} and action == 'cas' and self.node.number == 2"), rate=150, reads=0.6)
    [anomaly] = result_of(outcome, "recovery").anomalies
    assert (anomaly.data["action"], anomaly.data["nodes"]) == ("cas", [2])
