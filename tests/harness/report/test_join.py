"""`join` gives several stores one result.  It is green only if they are all there, and have tested the same code."""

import json
import shutil
from pathlib import Path
from xml.etree import ElementTree

import pytest

from harness.cli.parser import main
from harness.nightly import night
from harness.search import timed_sweep
from harness.search.distributed.search_record import read_record, write_record
from harness.support.errors import EXIT_BAD_INPUT, EXIT_INVALID, EXIT_UNKNOWN, EXIT_VALID
from tests.harness.search.one_set import ADAPTER, write_project

SHOP = "LOSES = 'SHOP_LOSES' in os.environ"


@pytest.fixture
def knhk(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(write_project(tmp_path / "project", SHOP))

    def command(words):
        capsys.readouterr()
        code = main(words.split())
        return code, "".join(capsys.readouterr())

    return command


def shard(knhk, number, runs=6):
    return knhk(f"sweep c.toml --runs {runs} --jobs 1 --shard {number}/2 --store ../jobs/{number} --junit {number}.xml")


def summary():
    return Path("store/joined/report/summary.md").read_text()


def cases(tag):
    return ElementTree.parse("all.xml").findall(f".//{tag}")


def test_all_shards_together_are_green_and_fewer_or_more_are_unknown(knhk):
    assert shard(knhk, 1)[0] == EXIT_VALID
    code, output = knhk("join ../jobs --junit all.xml")
    assert code == EXIT_UNKNOWN and "missing shards: 2/2" in output and cases("error")
    assert "but the result is unknown" in summary() and "missing shards: 2/2" in summary().replace("\\", "")

    assert shard(knhk, 2)[0] == EXIT_VALID
    code, output = knhk("join ../jobs --junit all.xml")
    assert code == EXIT_VALID and "result: no failure in 6 runs" in output and not cases("error")
    assert summary().startswith("## No failure in 6 runs\n")

    shutil.copytree("../jobs/2", "../jobs/again")
    assert knhk("join ../jobs")[0] == EXIT_UNKNOWN


def other_source():
    write_project(Path(), "LOSES = False")


def new_module():
    Path("src/shop/cache.py").touch()


@pytest.mark.parametrize(
    ("change", "named"), [(other_source, "src/shop/__init__.py"), (new_module, "src/shop/cache.py")]
)
def test_a_shard_with_other_code_is_unknown(knhk, change, named):
    shard(knhk, 1)
    change()
    shard(knhk, 2)
    code, output = knhk("join ../jobs")
    assert code == EXIT_UNKNOWN and f"has tested other code than shard 1/2 in ../jobs/1: {named}" in output


def test_a_shard_with_other_runs_or_without_an_end_is_unknown(knhk):
    shard(knhk, 1)
    shard(knhk, 2, runs=4)
    code, output = knhk("join ../jobs")
    assert code == EXIT_UNKNOWN and "differ in --runs: 4 and 6" in output

    Path("c.toml").write_text("broken")
    assert shard(knhk, 2)[0] == EXIT_BAD_INPUT
    code, output = knhk("join ../jobs")
    assert code == EXIT_UNKNOWN and "shard 2/2 in ../jobs/2 did not end" in output

    Path("../jobs/2/searches/2-of-2.json").write_text("{")
    assert knhk("join ../jobs")[0] == EXIT_UNKNOWN


def test_a_shard_that_cannot_read_its_subject_does_not_pass_with_its_earlier_result(knhk):
    shard(knhk, 1), shard(knhk, 2)
    Path("subject.toml").write_text("typo = 1")
    assert shard(knhk, 2)[0] == EXIT_BAD_INPUT
    code, output = knhk("join ../jobs")
    assert code == EXIT_UNKNOWN and "missing shards: 2/2" in output


@pytest.mark.usefixtures("without_shrinking")
def test_an_interrupted_shard_is_unknown_and_hides_no_failure(knhk, monkeypatch):
    shard(knhk, 1), shard(knhk, 2)
    record = read_record(Path("../jobs/2/searches/2-of-2.json"))
    record.ledger.interrupted = True
    write_record(Path("../jobs/2"), record)
    code, output = knhk("join ../jobs")
    assert code == EXIT_UNKNOWN and "shard 2/2 in ../jobs/2 was interrupted" in output

    monkeypatch.setenv("SHOP_LOSES", "1")
    assert shard(knhk, 1)[0] == knhk("join ../jobs")[0] == EXIT_INVALID


def test_a_red_store_beside_a_green_one_is_red_wherever_it_lies_now(knhk, monkeypatch):
    assert knhk("sweep c.toml --seeds 0-1 --jobs 2 --store first")[0] == EXIT_VALID
    monkeypatch.setenv("SHOP_LOSES", "1")
    assert knhk("sweep c.toml --seeds 2 --jobs 2 --store second")[0] == EXIT_INVALID
    for name in ("first", "second"):  # an artifact has copies in place of links
        shutil.copytree(name, f"../jobs/{name}")
        shutil.rmtree(name)
    code, output = knhk("report ../jobs")
    assert code == EXIT_BAD_INPUT and "knhk join ../jobs" in output

    code, output = knhk("join ../jobs --junit all.xml")
    assert code == EXIT_INVALID and "result: 1 of 3 runs failed" in output
    assert summary().startswith("## 1 distinct failure in 3 runs")
    *_, failure = cases("failure")  # the broken claims come before the campaign
    smallest = Path(failure.text.rpartition("repeat it: knhk replay ")[2])
    assert smallest.is_relative_to("store/joined") and (smallest / "plan.json").is_file()

    monkeypatch.delenv("SHOP_LOSES")  # a later sweep of named campaigns does not settle the failure
    assert knhk("sweep c.toml --seeds 3 --jobs 2 --store ../jobs/second")[0] == EXIT_VALID
    assert knhk("join ../jobs")[0] == EXIT_INVALID


def test_a_sample_that_fails_only_in_a_shard_that_does_not_count_it_is_not_lost(knhk, monkeypatch):
    owner = next(number for number in (1, 2) if "in 1 run" in shard(knhk, number, runs=1)[1])
    monkeypatch.setenv("SHOP_LOSES", "1")
    shard(knhk, 3 - owner, runs=1)
    code, output = knhk("join ../jobs")
    assert code == EXIT_UNKNOWN and "c seed 0 has failed in one shard" in output


def test_nothing_and_a_users_folder_are_refused(knhk):
    Path("../jobs").mkdir()
    assert knhk("join ../jobs")[0] == knhk("join ../absent")[0] == EXIT_BAD_INPUT
    shard(knhk, 1)
    Path("store/joined").mkdir(parents=True)
    Path("store/joined/notes.txt").touch()
    assert knhk("join ../jobs")[0] == EXIT_BAD_INPUT and Path("store/joined/notes.txt").exists()


def test_the_shards_of_a_nightly_run_become_one_and_test_the_corpus_once(knhk, monkeypatch):
    Path("campaigns").mkdir()
    pause = 'faults = [{ fault = "pause", nodes = [0], start_s = 0.1, duration_s = 0.3 }]\n'
    Path("campaigns/c.toml").write_text(Path("c.toml").read_text() + pause)
    monkeypatch.setattr(timed_sweep, "claims_to_test", lambda *_: {})
    monkeypatch.setattr(night, "bundled", dict)
    monkeypatch.setattr(night, "_canary", lambda: night.Part("canary", True, ""))
    Path("adapter.py").write_text(ADAPTER.replace("not shop.LOSES", "False"))
    assert knhk("run c --store ../old")[0] == EXIT_INVALID
    assert knhk("keep ../old/c/latest Lost.")[0] == EXIT_VALID
    Path("adapter.py").write_text(ADAPTER)
    outputs = [knhk(f"nightly --for 0.2s --jobs 1 --backend sim --shard {n}/2 --nights ../jobs/{n}")[1] for n in (1, 2)]
    assert ["known bugs: 1 tried" in output for output in outputs] == [True, False]

    code, output = knhk("join ../jobs")
    assert code == EXIT_VALID and "the nightly run is green" in output
    runs = [
        json.loads(Path(folder, "nights.jsonl").read_text())["runs"]
        for folder in ("../jobs/1", "../jobs/2", "store/nights")
    ]
    assert runs[0] + runs[1] == runs[2]
    assert f"no failure in {runs[2]} runs" in Path("store/nights/latest/report/summary.md").read_text()

    Path("../jobs/2/latest").unlink()
    code, output = knhk("join ../jobs --store other")
    assert code == EXIT_UNKNOWN and "missing shards: 2/2" in output
