"""A kill that damages files: what it changes, and how a run with it is judged."""

import re
from pathlib import Path
from types import SimpleNamespace

import pytest

import knhk
from faults.kinds.kill import DAMAGES
from harness.backends.damage import damage
from harness.plan.plan import Damage
from harness.subjects.subject import read_subject
from harness.support.errors import BadInput, Unsupported
from tests.further_cases import nightly
from tests.harness.aio.programs_here import a_program

CONTENT = b"0123456789" + bytes(3 << 20)


def damaged(data, how, *patterns, seed=0):
    plan = SimpleNamespace(seed=seed, damage=Damage(files=patterns, majority=True))
    return damage(data, how, plan, "kill-0", 0)


@pytest.fixture
def log(tmp_path):
    (tmp_path / "data/wal/0").mkdir(parents=True)
    (tmp_path / "data/conf").write_text("untouched")
    (tmp_path / "data/wal/empty.log").write_bytes(bytes(100))
    (log := tmp_path / "data/wal/0/a.log").write_bytes(CONTENT)
    log.chmod(0o400)
    return log


@pytest.mark.parametrize("seed", range(4))
def test_the_proof_names_each_flipped_bit_and_none_is_in_preallocated_space(tmp_path, log, seed):
    before = log.stat()
    proof = damaged(tmp_path / "data", "bit-flip", "**/*.log", seed=seed)
    content = bytearray(log.read_bytes())
    assert proof.startswith("wal/0/a.log: ") and content != CONTENT
    for offset, old, new in re.findall(r"byte (\d) from (..) to (..)", proof):
        assert content[int(offset)] == int(new, 16) and (int(old, 16) ^ int(new, 16)).bit_count() == 1
        content[int(offset)] = int(old, 16)
    assert content == CONTENT
    assert (log.stat().st_mode, log.stat().st_mtime_ns) == (before.st_mode, before.st_mtime_ns)


def test_a_file_is_truncated_within_its_content_or_removed(tmp_path, log):
    assert damaged(tmp_path / "data", "lost-file", "*.log", "wal/*.log") == ""
    proof = damaged(tmp_path / "data", "truncated", "wal/**", seed=1)
    assert proof == f"wal/0/a.log: truncated from {len(CONTENT)} to {log.stat().st_size} bytes"
    assert log.stat().st_size < 10
    assert damaged(tmp_path / "data", "lost-file", "conf") == "conf: removed, with 9 bytes"
    assert not (tmp_path / "data/conf").exists()


def subject(tmp_path, on_damage, files='["journal"]'):
    source = Path(__file__).with_name("checked_set.py").read_text()
    toml = f'data_files = {files}\nmajority = true\noptions.on_damage = "{on_damage}"'
    return a_program(tmp_path, source, toml=toml)


def run(subject, how="bit-flip", nodes=(0,), **fields):
    kill = {"fault": "kill", "disk": how, "nodes": nodes, "duration_s": 0.2, **(fields or {"start_s": 1.5})}
    load = {"workloads": [{"type": "gset", "objects": 1, "rate": 30}], "load": {"duration_s": 3}}
    campaign = knhk.campaign("damage", cluster={"nodes": 3}, faults=[kill], **load)
    return knhk.run(campaign, seed=1, subject=subject, store=subject.parent)


def anomalies(result):
    return {anomaly.name for check in result.verdict.results for anomaly in check.anomalies}


@pytest.mark.parametrize("how", ["bit-flip", *nightly(*(how for how in DAMAGES if how != "bit-flip"))])
def test_a_node_that_fetches_what_it_has_lost_is_valid(tmp_path, how):
    result = run(subject(tmp_path, "skip"), how)
    assert result.verdict.validity == "valid", result.verdict
    (excuse,) = result.evidence.told("excused")
    assert excuse.node == 0 and excuse.data["why"].startswith("journal: ")


def test_a_node_may_refuse_to_start(tmp_path):
    result = run(subject(tmp_path, "refuse"), after={"node": 0, "after": "persist", "count": 40})
    assert result.verdict.validity == "valid", result.verdict
    assert [crash.node for crash in result.evidence.told("crashed")] == [0]


@pytest.mark.parametrize(("bug", "anomaly"), [("trust", "phantom"), ("spread", "lost")])
def test_a_planted_bug_is_found(tmp_path, bug, anomaly):
    assert anomaly in anomalies(run(subject(tmp_path, bug)))


def test_a_pattern_that_names_no_file_makes_the_run_unknown(tmp_path):
    assert run(subject(tmp_path, "refuse", '["other"]')).verdict.validity == "unknown"


def test_bad_input_is_refused(tmp_path):
    with pytest.raises(Unsupported, match="names no data_files"):
        run(subject(tmp_path, "skip", "[]"))
    with pytest.raises(BadInput, match="2 of 3 nodes; only damage to a minority"):
        run(subject(tmp_path, "skip"), nodes=[0, 1])
    for pattern in ("../x", "/tmp/x", ""):
        with pytest.raises(BadInput, match=r"data_files\[0\]"):
            read_subject(subject(tmp_path, "skip", f'["{pattern}"]'))
