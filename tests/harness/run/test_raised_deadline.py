"""A note advises a key, such as `deadline_s`.  `run` and `replay` follow it.  An unchanged file changes nothing."""

import json
from pathlib import Path

import pytest
from msgspec.structs import replace

from harness.cli.parser import main
from harness.fit.fit import plan_for
from harness.plan.bundled import bundled_file
from harness.plan.campaign import read_campaign
from harness.plan.limits import SECOND
from harness.plan.stored_plan import check_plan
from harness.run.target import read_replay, where_to, with_changed_subject, with_longer_deadline
from tests.harness.search.test_swarms import campaign, example

LATE = '''"""A set that shows each element after 15 s."""
import time

async def start(node):
    return Late()

class Late:
    def __init__(self):
        self.added = {}

    async def add(self, key, value):
        self.added.setdefault(key, {})[value] = time.monotonic()

    async def read(self, key):
        return [value for value, at in self.added.get(key, {}).items() if time.monotonic() > at + 15]
'''
SUBJECT = 'name = "late"\nadapter = "late.py"\ntypes = ["gset"]\nnodes = 1\ndurable = false\n'
CAMPAIGN = 'name = "own"\nshows = "y"\nload.duration_s = 0.5\nworkloads = [{ type = "gset", rate = 5, objects = 1 }]\n'


@pytest.fixture(autouse=True)
def project(tmp_path: Path, monkeypatch, without_shrinking) -> None:
    monkeypatch.chdir(tmp_path)
    Path("late.py").write_text(LATE)
    Path("own.toml").write_text(CAMPAIGN)
    set_deadline(0)


def set_deadline(seconds: int) -> None:
    Path("subject.toml").write_text(f"{SUBJECT}deadline_s = {seconds}\n")


def run() -> tuple[int, Path]:
    code = main(["run", "own.toml", "--subject", "subject.toml", "--seed", "1"])
    return code, Path("store/own/latest").resolve()


def trace_hash(output: str) -> str:
    return next(line for line in output.splitlines() if line.startswith("trace hash"))


@pytest.mark.smoke
def test_the_advice_works_for_a_new_run_and_for_a_replay(capsys) -> None:
    code, failed = run()
    assert code == 1 and "`deadline_s` in the subject file" in " ".join(capsys.readouterr().out.split())
    set_deadline(30)
    assert run()[0] == 0
    of_new_run = trace_hash(capsys.readouterr().out)
    assert main(["replay", str(failed)]) == 0
    output = capsys.readouterr().out
    assert "`deadline_s` of late is 30 s now" in output and trace_hash(output) == of_new_run


def test_a_campaigns_own_deadline_stays_while_the_subjects_file_is_unchanged(capsys) -> None:
    set_deadline(30)
    Path("own.toml").write_text(f"{CAMPAIGN}cluster.deadline_s = 2\n")
    code, failed = run()
    stored = trace_hash(capsys.readouterr().out)
    assert code == main(["replay", str(failed)]) == 1
    output = capsys.readouterr().out
    assert trace_hash(output) == stored and "`deadline_s` of late" not in output
    set_deadline(31)
    assert main(["replay", str(failed)]) == 0


@pytest.mark.parametrize(("campaign", "seconds"), [("own", 10), ("baseline", 30)])
def test_an_older_plan_gets_the_deadline_only_if_that_is_surely_new(campaign: str, seconds: int) -> None:
    _, failed = run()
    older = json.loads((failed / "plan.json").read_text()) | {"campaign": campaign}
    del older["subject_deadline_ns"], older["subject_keys"]
    (failed / "plan.json").write_text(json.dumps(older))
    set_deadline(30)
    plan, _, line = read_replay(failed, backend=None, subject=None)
    assert plan.deadline.total_ns == seconds * SECOND and "is 30 s" in line


SUBJECTS = {
    "adapter": SUBJECT,
    "node contract": 'name = "mesh"\ncommand = ["true", "{config}"]\ntypes = ["gset"]\n',
    "maelstrom": 'name = "set"\nmaelstrom = "true"\ntypes = ["g-set"]\n',
}


@pytest.mark.parametrize("kind", SUBJECTS)
def test_the_raised_plan_has_the_times_of_a_new_plan(kind: str) -> None:
    def planned(seconds: int):
        Path("subject.toml").write_text(f"deadline_s = {seconds}\n{SUBJECTS[kind]}")
        where = where_to("local", Path("subject.toml"))
        return plan_for(read_campaign(bundled_file("baseline")), 0, where, source="baseline"), where

    (stored, before), (new, after) = planned(25), planned(90)
    raised, line = with_longer_deadline(stored, after)
    check_plan(raised, "raised")
    assert (raised.cluster, raised.deadline, raised.quiet) == (new.cluster, new.deadline, new.quiet) and "90 s" in line
    assert with_longer_deadline(stored, before) == (stored, None)
    assert with_longer_deadline(new, before) == (new, None), "a lower deadline changes no replay"


IN_MEMORY = LATE.replace("> at + 15", ">= at")
POWER_LOSS = 'faults = [{ fault = "kill", disk = "lose-unsynced", nodes = [0], start_s = 0.4, duration_s = 0.05 }]\n'


def test_a_replay_follows_the_advice_to_claim_no_durability(capsys) -> None:
    Path("late.py").write_text(IN_MEMORY)
    Path("own.toml").write_text(CAMPAIGN.replace("rate = 5", "rate = 40") + POWER_LOSS)
    Path("subject.toml").write_text(SUBJECT.replace("durable = false\n", ""))
    code, failed = run()
    assert code != 0 and "durable = false" in capsys.readouterr().out
    Path("subject.toml").write_text(SUBJECT)
    assert run()[0] == main(["replay", str(failed)]) == 0
    assert "late has durable = false now" in capsys.readouterr().out


def test_a_replay_takes_a_longer_time_out_and_names_a_changed_round() -> None:
    stored = plan_for(read_campaign(Path("own.toml")), 0, where_to("sim", Path("subject.toml")), source="own")
    Path("subject.toml").write_text(f"{SUBJECT}timeout_s = 9\nround_s = 4\n")
    where = where_to("sim", Path("subject.toml"))
    plan, line = with_changed_subject(stored, where)
    assert plan.operation_timeout_ns == 9 * SECOND and plan.operations == stored.operations
    assert "`timeout_s` of late is 9 s now" in line and "`round_s` of late has changed" in line
    assert with_changed_subject(plan, where)[0] is plan


def test_only_a_bundled_campaign_gives_its_megabytes_more_time():
    where = example("causal-store")
    ours = campaign("snapshots")
    plan = plan_for(ours, 0, where, source="-")
    megabytes = sum(len(op.value) for op in plan.operations if isinstance(op.value, str)) // 1_000_000
    assert megabytes and plan.deadline.total_ns == (10 + 4 * megabytes) * 10**9 and plan.subject_deadline_ns == 0
    assert plan_for(replace(ours, is_bundled=False), 0, where, source="-").deadline.total_ns == 10 * 10**9
    assert plan_for(campaign("halves"), 0, where, source="-").deadline.total_ns == 10 * 10**9
