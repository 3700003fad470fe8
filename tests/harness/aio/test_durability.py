"""Campaigns find a missing sync in an asyncio program, and pass a correct program."""

import re
import shutil
from contextlib import closing
from pathlib import Path

import pytest

import knhk
from harness.cli.parser import main
from harness.fit.fit import plan_for
from harness.plan.bundled import bundled
from harness.plan.campaign import read_campaign
from harness.run.execution import execute
from harness.run.target import where_to
from tests.further_cases import nightly
from tests.harness.aio.programs_here import a_program, run_alone, starting_with

EXAMPLE = Path(__file__).parents[3] / "docs/examples/async-set"
SYNC = "            os.fsync(self._file)\n"
PLANTED = {
    "no fsync": (SYNC, "            pass\n"),
    "no flush": ("os.pwrite(self._file, data, self._size)", "self._buffer.write(data)"),
    "rename without fsync": (
        SYNC,
        SYNC + "            shutil.copy('journal', 'new'); os.replace('new', 'journal')\n"
        "            os.close(self._file); self._file = os.open('journal', os.O_RDWR)\n",
    ),
}


@pytest.mark.parametrize("campaign", ["power-cuts", "disk-errors", *nightly("twins")])
def test_the_example_is_valid(tmp_path, campaign):
    verdict = knhk.run(campaign, seed=1, subject=EXAMPLE / "subject.toml", store=tmp_path).verdict
    assert verdict.validity == "valid", verdict


def test_the_example_saves_what_a_failed_sync_has_left_in_the_cache(tmp_path):
    *within_first_page, across_pages = (letter * 1000 for letter in "abcde")
    with closing(knhk.Cluster(1, subject=EXAMPLE / "subject.toml", store=tmp_path, seed=1)) as cluster:
        node = cluster[0]
        for element in within_first_page:
            node.invoke("add", element)
        with cluster.disk(0, error="sync"), pytest.raises(knhk.OperationFailed):
            node.invoke("add", across_pages)
        for disk in ("keep", "lose-unsynced"):
            with cluster.kill(0, disk=disk):
                pass
            node.invoke("add", disk)
        assert set(node.invoke("read")) == {*within_first_page, across_pages, "keep", "lose-unsynced"}


@pytest.mark.parametrize("bug", ["no fsync", *nightly("no flush", "rename without fsync")])
def test_power_cuts_finds_a_planted_bug(tmp_path, bug):
    mesh = shutil.copytree(EXAMPLE, tmp_path / "example") / "async_set.py"
    source = "import shutil\n" + mesh.read_text().replace(*PLANTED[bug])
    if bug == "no flush":
        source = source.replace("os.ftruncate(self._file, self._size)", "pass")
        source = source.replace('self.append(b"")', "self._buffer = path.open('ab')")
    mesh.write_text(source)
    where = where_to("sim", mesh.with_name("subject.toml"))
    plan = plan_for(read_campaign(bundled()["power-cuts"]), 1, where, source="power-cuts")
    verdict = execute(plan, subject=where.subject, repeat=False).verdict
    assert {anomaly.name for result in verdict.results for anomaly in result.anomalies} == {"lost", "lost-write"}


POWER_LOSSES_AFTER = (18, 22, 27, 31, 38, 42, 49, 53, 60, 64, 71, 75)
"""So many writes and renames.  Each power loss draws which unsaved names stay, so one would often miss a bug."""


@pytest.mark.parametrize("omit", ["", "flush", "directory", *nightly("fsync", "rename")])
def test_replacing_a_file_needs_each_step(tmp_path, omit):
    source = Path(__file__).with_name("stored_set.py").read_text()
    kill = {"fault": "kill", "nodes": [0], "duration_s": 0.05}
    kills = [("keep", 6), ("keep", 13), *(("lose-unsynced", count) for count in POWER_LOSSES_AFTER), ("torn", 90)]
    faults = [{**kill, "disk": disk, "after": {"node": 0, "after": "persist", "count": count}} for disk, count in kills]
    subject = a_program(tmp_path, source, toml=f'options.omit = "{omit}"')
    verdict = run_alone(subject, faults=faults, load={"duration_s": 5}).verdict
    assert verdict.validity == ("invalid" if omit else "valid"), verdict


def test_a_search_for_leaks_under_reads_has_one_write_to_read(tmp_path):
    tables = {"workloads": [{"type": "gset", "reads": 1.0}], "checks": [{"name": "leaks"}]}
    result = run_alone(a_program(tmp_path, starting_with("pass")), **tables)
    assert [op.action for op in result.plan.operations].count("add") == 1
    assert result.verdict.validity == "valid"


def test_a_named_campaign_whose_faults_native_writes_make_impossible_has_no_run_that_counts(tmp_path, capsys):
    mesh = shutil.copytree(EXAMPLE, tmp_path / "example") / "async_set.py"
    native = "import sqlite3; sqlite3.connect('db').execute('create table if not exists t (x)')\n        "
    mesh.write_text(mesh.read_text().replace('self.append(b"")', native + 'self.append(b"")'))
    subject = ["--subject", str(mesh.with_name("subject.toml")), "--store", str(tmp_path / "store")]
    assert main(["sweep", "disk-errors", "swarm-gossip", "--seeds", "0", "--jobs", "1", *subject]) == 2
    printed = capsys.readouterr().out
    assert "disk-errors: no run counts" in printed and re.search("swarm-gossip: 1 seeds?, 0 not as expected", printed)
    assert "disk-errors: skipped: no disk errors: sqlite3 writes db" in printed
    assert "torn write" in printed.partition("faults that took effect")[2].splitlines()[0]
    assert main(["run", "disk-errors", *subject]) == 2
