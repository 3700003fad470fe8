"""A failure whose cause may lie in the test has a hint, and other failures have none."""

import re
import sys

import pytest
from msgspec.structs import replace

from checkers.history import CheckEntry, FaultEvent, NodeEvent, ObjectEntry, Phase
from checkers.traits import Property, Traits
from checkers.verdict import Anomaly, CheckResult, Verdict
from harness.cli.parser import main
from harness.explain.hints import hint_lines
from harness.plan.workloads.weak import WEAK
from tests.checkers.histories import evidence, header
from tests.docs.test_examples import blocks

CAMPAIGN = """name = "short"
shows = "Adds."
cluster = { nodes = 2 }
load = { duration_s = 0.3 }
workloads = [{ type = "gset", rate = 40 }]
"""
STRICT = header(checks=["transactions"])
SERIALIZABLE = header(checks=[CheckEntry("transactions", {"consistency": "serializable"})])
KILLS = header(faults=["kill"], s="gset")
WIPE = [
    FaultEvent(fault="kill", stage="injected", t=1, evidence={}),
    FaultEvent(fault="kill", stage="observed", t=2, evidence={"disk": "wipe", "nodes": "1"}),
]
BUSY = [
    NodeEvent(node=0, name="starved", monotonic=100, wall=0, t=100, data={"for_ns": 100}),
    Phase(phase="done", t=100),
]


def hints(head, checker, *names, events=(), data=None, traits=Traits()):  # noqa: B008
    anomalies = [Anomaly(name, "", [], data or {}) for name in names]
    verdict = Verdict("invalid", [CheckResult(checker, "invalid", anomalies, traits=traits)])
    return " ".join(hint_lines(evidence(head, events), verdict))


def test_a_duplicate_in_a_queue_names_the_key_that_allows_it():
    assert "repeats = true" in hints(header(), "queue", "duplicated")
    assert not hints(header(), "queue", "lost")


def test_a_lost_write_comes_before_cycles_and_no_weaker_model_allows_it():
    assert "fix lost-write first" in hints(STRICT, "transactions", "lost-write", "G-single")
    assert not hints(STRICT, "transactions", "lost-write")


@pytest.mark.parametrize(("anomaly", "word"), [("G1a", "Refused"), ("duplicate-elements", "retries")])
def test_a_client_of_the_user_may_have_caused_an_anomaly_of_transactions(anomaly, word):
    own_clients = replace(SERIALIZABLE, checks=[*SERIALIZABLE.checks, CheckEntry("exposure", {"clients_dial": True})])
    assert word in hints(own_clients, "transactions", anomaly)
    assert not hints(SERIALIZABLE, "transactions", anomaly)


def test_only_the_default_model_is_questioned():
    assert "`consistency`" in hints(STRICT, "transactions", "G2-item")
    assert not hints(SERIALIZABLE, "transactions", "G2-item")


@pytest.mark.parametrize("workload", WEAK)
def test_a_weak_store_that_refuses_under_faults_may_need_a_majority(workload):
    weak = replace(KILLS, objects=[ObjectEntry("r", WEAK[workload].type, workload)])
    assert "majority = true" in hints(weak, "availability", "over-budget")
    assert not hints(replace(weak, faults=[]), "availability", "over-budget")
    assert not hints(KILLS, "availability", "over-budget")


def test_a_fork_with_null_may_be_a_hole():
    assert "holes" in hints(header(), "decisions", "fork", data={"decisions": [None, "a"]})
    assert not hints(header(), "decisions", "fork", data={"decisions": ["b", "a"]})


def test_a_checker_of_the_user_learns_of_a_wipe_and_of_a_busy_machine():
    assert not hints(KILLS, "mine:check", "wrong")
    assert "may_lose" in hints(KILLS, "mine:check", "wrong", events=WIPE)
    assert "knhk.judges" in hints(KILLS, "mine:check", "wrong", events=BUSY)
    assert not hints(KILLS, "mine:check", "wrong", events=BUSY, traits=Traits(Property.PERFORMANCE))


@pytest.fixture
def fails(tmp_path, monkeypatch, capsys):
    """Run the class of the guide with some edits, and return the output of its failure."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", [*sys.path])
    module = "sets_" + re.sub(r"\W", "_", tmp_path.name)

    def run(edits):
        source = blocks("guides/own-mesh.md", "python")[0]
        for old, new in edits.items():
            assert old in source
            source = source.replace(old, new)
        (tmp_path / f"{module}.py").write_text(source)
        (tmp_path / "subject.toml").write_text(f'name = "sets"\npython = "{module}:Node"\ntypes = ["gset"]\n')
        (tmp_path / "short.toml").write_text(CAMPAIGN)
        assert main(["run", "short.toml", "--subject", "subject.toml"]) == 1
        return capsys.readouterr().out

    yield run
    sys.modules.pop(module, None)


NEVER_SENDS = {"for peer in self.config.peers:": "for peer in ():"}
COUNTS_STARTS = {
    "class Node:": "STARTS = []\nclass Node:",
    "self.config = config": "self.config = config; STARTS.append(1)",
}


def test_state_that_nodes_share_is_named_beside_a_failure(fails, capsys):
    assert re.search(r"hint: the nodes have changed sets_\w+\.STARTS,", fails(NEVER_SENDS | COUNTS_STARTS))
    assert main(["show"]) == 0
    assert ".STARTS," in capsys.readouterr().out


def test_a_class_without_shared_state_gets_no_hint_and_replays_exactly(fails, capsys):
    assert "hint:" not in fails(NEVER_SENDS | {"class Node:": "class Node:\n    config = {1: 2}"})
    assert main(["replay", "store/short/latest"]) == 1
    assert "not deterministic" not in capsys.readouterr().out


@pytest.mark.usefixtures("without_shrinking")
def test_a_replay_that_differs_says_what_makes_a_class_deterministic(fails, capsys):
    no_adds_and_random_blanks = "b'[]' + bytes(random.choices(b' \\t', k=64))"
    state = "json.dumps(sorted(self.adds, key=str)).encode()"
    fails({"import json": "import json, random", state: no_adds_and_random_blanks})
    assert main(["replay", "store/short/latest"]) == 1
    assert "not deterministic" in capsys.readouterr().out
