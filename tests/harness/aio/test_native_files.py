"""A power loss spares the files that native code writes, and reaches the others."""

import pytest
from msgspec.structs import replace

from harness.cli.parser import main
from harness.explain.untested import untested
from harness.fit.fit import RunTarget, plan_for
from harness.plan.campaign import campaign_from
from harness.run.execution import execute
from harness.run.target import where_to
from harness.search.seeds.seed import run_seed
from harness.subjects.subject import read_subject
from tests.harness.search.test_swarms import campaign

PROGRAM = """
import ctypes, json, os, sqlite3

class Sets:
    def add(self, key, value):
        self.journal.write(json.dumps([key, value]) + "\\n")
        self.journal.flush()
        AT_ADD
        self.added.append([key, value])

    def read(self, key):
        return [value for name, value in self.added if name == key]

async def start(node):
    sets = Sets()
    sets.db = sqlite3.connect("notes.db", isolation_level=None)
    sets.db.execute("pragma synchronous = off")
    sets.db.execute("create table if not exists notes (x)")
    sets.db.execute("insert into notes values (1)")
    sets.journal = open("journal", "a+")
    sets.journal.seek(0)
    sets.added = [json.loads(line) for line in sets.journal]
    return sets
"""
SYNC, NOTE = "os.fsync(self.journal)", "self.db.execute('insert into notes values (2)')"
POWER_LOSS = {"fault": "kill", "disk": "lose-unsynced", "nodes": [0], "start_s": 0.5, "duration_s": 0.1}


def verdict_of(folder, at_add, *, faults=(POWER_LOSS,), load_s=1, **of_plan):
    (folder / "sets.py").write_text(PROGRAM.replace("AT_ADD", at_add))
    (folder / "subject.toml").write_text('name = "sets"\nadapter = "sets.py"\ntypes = ["gset"]\nnodes = 1')
    subject = read_subject(folder / "subject.toml")
    tables = {
        "cluster": {"nodes": 1},
        "load": {"duration_s": load_s},
        "workloads": [{"type": "gset", "rate": 40}],
        "faults": [{**fault, "required": True} for fault in faults],
    }
    campaign = campaign_from({"name": "x", "shows": "x", **tables}, source="x")
    plan = replace(plan_for(campaign, 0, RunTarget("sim", subject), source="x"), **of_plan)
    return execute(plan, subject=subject).verdict


@pytest.mark.parametrize(
    ("at_add", "validity"),
    [
        ("pass", "invalid"),
        (SYNC, "valid"),
        (NOTE, "invalid"),
        (f"{SYNC}; {NOTE}", "unknown"),
        ("ctypes.CDLL(None).fsync(self.journal.fileno())", "unknown"),
    ],
)
def test_a_journal_beside_a_native_file_loses_what_is_not_synced(tmp_path, at_add, validity):
    assert verdict_of(tmp_path, at_add).validity == validity


def test_a_valid_run_names_the_spared_files(tmp_path):
    assert any("could not reach notes.db" in line for line in untested(verdict_of(tmp_path, SYNC)))


def test_a_power_loss_that_spares_a_file_leaves_durability_to_another_backend(tmp_path):
    verdict_of(tmp_path, SYNC)
    where = where_to("sim", tmp_path / "subject.toml")
    assert "notes.db" in run_seed(campaign("opening-power-loss"), 0, where, None).claims_beyond_backend["durability"]


def test_a_sweep_names_the_spared_files(tmp_path, capsys):
    verdict_of(tmp_path, SYNC)
    files = ["--subject", str(tmp_path / "subject.toml"), "--store", str(tmp_path / "store")]
    assert main(["sweep", "opening-power-loss", "--seeds", "0", "--jobs", "1", *files]) == 0
    assert "could not reach notes.db" in capsys.readouterr().out


def test_a_kill_does_not_sync_the_journal(tmp_path):
    kill = {**POWER_LOSS, "disk": "keep"}
    right_after = {**POWER_LOSS, "start_s": 0.6001, "duration_s": 0.39}
    assert verdict_of(tmp_path, "pass", faults=[kill, right_after]).validity == "invalid"
