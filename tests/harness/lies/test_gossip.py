"""A signed CRDT: what a liar may write, and when its lies count."""

import pytest

from checkers.exposure.lies import failed_hooks
from harness.cli.parser import main
from harness.explain.render import failing_anomalies
from harness.fit.fit import RunTarget
from harness.subjects.subject import read_subject
from harness.support.errors import EXIT_BAD_INPUT, EXIT_VALID
from tests.harness.lies.subjects import HERE, plan_of, run

ANOTHER_VALUE = """
name = "another-value"
shows = "The liar changes an add that it passes on, and signs it."
cluster = { nodes = 4 }
load = { duration_s = 1 }
workloads = [{ type = "gset", objects = 1, rate = 20 }]
[[faults]]
fault = "lie"
start_s = 0.5
node = 3
kind = "adds"
changes = [{ how = "set", field = ["adds", 0, "value"], value = 777777 }, NAME]
others = "forged"
keeps_s = 0
"""
IN_ITS_OWN_NAME = ANOTHER_VALUE.replace("NAME", '{ how = "name", field = ["adds", 0], value = 3 }')
IN_THE_AUTHORS_NAME = ANOTHER_VALUE.replace(", NAME", "")


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    directory = tmp_path_factory.mktemp("gossip")
    (directory / "signed_gossip.py").write_bytes((HERE / "gossip.py").read_bytes())
    return directory


def gossip(home, variant):
    keys = 'types = ["gset"]\ntakes = ["objects", "integers"]\ntolerates = ["byzantine"]\ndurable = false'
    (home / "subject.toml").write_text(f'name = "gossip"\npython = "signed_gossip:{variant}"\n{keys}')
    return RunTarget(subject=read_subject(home / "subject.toml"))


@pytest.mark.parametrize(
    ("variant", "campaign", "is_shown", "anomalies"),
    [
        ("Members", IN_ITS_OWN_NAME, True, []),
        ("Salted", IN_ITS_OWN_NAME, True, []),
        ("Members", IN_THE_AUTHORS_NAME, False, []),
        ("TrustsNames", IN_THE_AUTHORS_NAME, True, ["set_full/phantom"]),
        ("TrustsMembers", IN_ITS_OWN_NAME, True, ["set_full/phantom"]),
    ],
    ids=["own", "salted", "refused", "forged-member", "forged-client"],
)
def test_only_a_liars_own_add_is_no_phantom(home, variant, campaign, is_shown, anomalies):
    where = gossip(home, variant)
    result = run(plan_of(campaign, where), where)
    assert any(777777 in read.result for read in result.evidence.ops("read", outcome="ok")) == is_shown
    assert failing_anomalies(result.verdict) == anomalies
    assert result.verdict.validity == ("invalid" if anomalies else "valid")


def test_lies_that_no_peer_accepts_do_not_count(home):
    where = gossip(home, "OtherKey")
    result = run(plan_of(IN_ITS_OWN_NAME, where), where)
    (line,) = failed_hooks(result.evidence)
    assert result.verdict.validity == "unknown" and 'sign changes "adds", and peers do not accept them' in line


@pytest.mark.parametrize(("variant", "code"), [("Salted", EXIT_VALID), ("OtherKey", EXIT_BAD_INPUT)])
def test_check_subject_sees_a_wrong_hook_of_nodes_that_serve_alone(home, tmp_path, monkeypatch, capsys, variant, code):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("harness.diagnose.check_subject.adapter.LOAD_S", 1.3)
    assert main(["check-subject", "--subject", str(gossip(home, variant).subject.file)]) == code
    assert ("ok      hooks" if code == EXIT_VALID else "FAILED  hooks") in capsys.readouterr().out
