"""A simulated start that fails for some seeds is a bug.  One that fails for all seeds is bad input."""

import json
import sys

import pytest

import knhk
from harness.cli.parser import main
from harness.fit.fit import RunTarget, plan_for
from harness.run.execution import execute
from harness.subjects.subject import read_subject
from harness.support.errors import NotStarted
from tests.further_cases import nightly
from tests.harness.aio.programs_here import a_program, starting_with
from tests.harness.lockstep.odd_subject import needs_virtual_time

SOMETIMES = "os.urandom(1)[0] < 128"
RAISES, HANGS = "raise KeyError('no members')", "await asyncio.Event().wait()"
TABLES = {"cluster": {"nodes": 1}, "load": {"duration_s": 0.5}, "workloads": [{"type": "gset", "rate": 20}]}


def a_start(directory, line):
    return a_program(directory, starting_with(line), toml="start_s = 0.5")


def run(file, seed, **tables):
    subject = read_subject(file)
    plan = plan_for(knhk.campaign("x", **TABLES | tables), seed, RunTarget(subject=subject), source="x")
    return execute(plan, subject=subject, sampled=False)


def first_failure(file, **tables):
    results = (run(file, seed, **tables) for seed in range(12))
    return next(result for result in results if result.verdict.validity != "valid")


@pytest.mark.parametrize(
    ("failure", "cause"),
    [(RAISES, "KeyError"), ("os._exit(3)", "os._exit(3)"), (HANGS, "start has not returned")],
    ids=["raises", "exits", "hangs"],
)
def test_a_start_that_fails_for_some_seeds_is_a_crash(tmp_path, failure, cause):
    verdict = first_failure(a_start(tmp_path, f"if {SOMETIMES}: {failure}")).verdict
    [crashes] = verdict.results
    anomaly = crashes.anomalies[0]
    assert (verdict.validity, anomaly.name) == ("invalid", "node-crashed")
    assert cause in anomaly.message


def test_a_start_that_is_only_slow_for_some_seeds_is_valid(tmp_path):
    subject = a_start(tmp_path, f"if {SOMETIMES}: await asyncio.sleep(0.4)")
    assert {run(subject, seed).verdict.validity for seed in range(4)} == {"valid"}


@pytest.mark.parametrize("failure", [RAISES, HANGS, *nightly("import no_such_module")])
def test_a_start_that_fails_for_all_seeds_is_bad_input(tmp_path, failure):
    with pytest.raises(NotStarted, match="node 0"):
        run(a_start(tmp_path, failure), 0)


def test_a_refusal_by_the_simulator_is_no_crash(tmp_path):
    with pytest.raises(NotStarted, match="the simulator cannot control"):
        first_failure(a_start(tmp_path, f"if {SOMETIMES}: os.system('true')"))


def test_a_late_start_on_a_lossy_network_is_no_crash(tmp_path):
    with pytest.raises(NotStarted, match="start_s"):
        first_failure(a_start(tmp_path, f"if {SOMETIMES}: {HANGS}"), network={"loss": 0.2})


def test_a_failed_start_is_stored_shrunk_and_replayed(tmp_path, capsys):
    subject = a_start(tmp_path, f"if {SOMETIMES}: {RAISES}")
    seed = first_failure(subject).plan.seed
    stored = knhk.run(knhk.campaign("x", **TABLES), seed=seed, subject=subject, store=tmp_path).path
    assert main(["replay", str(stored), "--store", str(tmp_path)]) == 1
    assert main(["check", str(stored)]) == 1
    for command in ("shrink", "show"):
        capsys.readouterr()
        main([command, str(stored)])
        assert "node-crashed" in capsys.readouterr().out


ECHO = """
import json, os, sys
if {condition}:
    sys.exit("no members")
for line in sys.stdin:
    request = json.loads(line)
    body = request["body"]
    reply = body | dict(type=body["type"] + "_ok", in_reply_to=body["msg_id"])
    print(json.dumps(dict(src=request["dest"], dest=request["src"], body=reply)), flush=True)
"""


@needs_virtual_time
def test_a_maelstrom_program_that_exits_for_some_seeds_has_crashed(tmp_path):
    command = json.dumps([sys.executable, "-S", "-c", ECHO.format(condition=SOMETIMES)])
    subject = tmp_path / "subject.toml"
    subject.write_text(f'name = "echo"\ntypes = ["echo"]\nmaelstrom = {command}')
    [crashes] = first_failure(subject, workloads=[{"type": "echo", "rate": 20}]).verdict.results
    assert "no members" in crashes.anomalies[0].message
