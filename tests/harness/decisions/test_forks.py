"""Whole runs of subjects that offer `decisions`."""

import sys

import msgspec
import pytest

import knhk
from harness.cli.parser import main
from harness.explain.render import failing_anomalies
from harness.explain.schedule import fingerprint, size, targets
from harness.fit.fit import RunTarget
from harness.outcome.evidence import facts_of_run
from harness.outcome.evidence import tested_claims as claims_tested_by
from harness.report.stored import explaining_first
from harness.run.execution import execute
from harness.shrink.shrink import Shrinker
from harness.subjects.claims import claims_of
from harness.subjects.decisions import from_method, from_pairs
from harness.subjects.subject import read_subject
from tests.further_cases import nightly
from tests.harness.decisions.subjects import CAMPAIGN, HERE, class_file, result_of, run, subject_file
from tests.harness.lockstep.odd_subject import needs_virtual_time

KILL = '{ fault = "kill", nodes = [1], start_s = 0.5, duration_s = 1 }'
PAUSE = '{ fault = "pause", nodes = [1], start_s = 0.2, duration_s = 1.5 }'


@pytest.mark.parametrize(("variant", "faults"), [("Node", []), ("Node", [KILL]), ("Node", [PAUSE]), ("Prunes", [])])
def test_a_correct_class_is_valid_also_if_a_node_is_down_or_silent(tmp_path, variant, faults):
    outcome = run(class_file(tmp_path, variant), *faults)
    assert outcome.verdict.validity == "valid"
    assert result_of(outcome).figures["heights_compared"] > 3
    recorded = [
        (told.node, height) for told in outcome.evidence.told("decided") for height, _ in told.data["decisions"]
    ]
    assert len(recorded) == len(set(recorded))


@pytest.mark.smoke
@pytest.mark.parametrize("variant", ["Forks", "RepairsItsFork", "ForksAndCrashes", "ForksAndStops"])
def test_a_fork_is_found_and_comes_before_what_follows_from_it(tmp_path, variant):
    outcome = run(class_file(tmp_path, variant))
    fork = explaining_first(outcome.verdict)[0].anomalies[0]
    assert fork.name == "fork" and 3 in fork.data["nodes"]
    assert set(fork.data["decisions"]) == {b"other".hex(), (b"block %d" % fork.data["height"]).hex()}
    anomalies = failing_anomalies(outcome.verdict)
    assert (len(anomalies) > 1) == ("And" in variant)
    assert (
        targets(anomalies[::-1], outcome.verdict)[0] == fingerprint(outcome.plan, outcome.verdict) == "decisions/fork"
    )


def test_a_fork_shrinks_to_one_write(tmp_path):
    subject = class_file(tmp_path, "Forks")
    outcome = run(subject, KILL)
    shrinker = Shrinker(outcome.plan, "decisions/fork", where=RunTarget("sim", read_subject(subject)), stored=outcome)
    list(shrinker.steps())
    assert size(shrinker.plan) == 1


@pytest.mark.parametrize(
    ("variant", "words"),
    [("Raises", "AttributeError"), ("ShowsText", "returned 'all is well'"), ("ShowsNothing", "no two correct nodes")],
)
def test_a_wrong_method_gives_one_line_and_no_valid_run(tmp_path, capsys, variant, words):
    subject = class_file(tmp_path, variant)
    outcome = run(subject)
    assert outcome.verdict.validity == "unknown"
    (note,) = result_of(outcome).notes
    assert words in note
    assert main(["check-subject", str(subject)]) == 64
    assert words in capsys.readouterr().out


def test_a_run_that_compares_nothing_is_no_evidence_for_the_claim(tmp_path):
    subject = class_file(tmp_path)
    claims = claims_of(read_subject(subject))
    for nodes, is_evidence in [(1, False), (4, True)]:
        (tmp_path / "short.toml").write_text(CAMPAIGN.replace("nodes = 4", f"nodes = {nodes}"))
        outcome = knhk.run(tmp_path / "short.toml", subject=subject, store=tmp_path / "store")
        assert outcome.verdict.validity == "valid"
        assert ("agreement" in claims_tested_by(claims, outcome, facts_of_run(outcome, ["kill"]))) == is_evidence


def test_a_plan_that_was_stored_without_the_offer_asks_nothing(tmp_path):
    earlier = run(class_file(tmp_path, "Forks", offers=[]))
    assert "decisions_every_ns" not in msgspec.to_builtins(earlier.plan)
    again = execute(earlier.plan, subject=read_subject(class_file(tmp_path, "Forks")))
    assert (again.trace_hash, again.history.events) == (earlier.trace_hash, earlier.history.events)


def test_a_campaign_may_expect_a_fork(tmp_path):
    expect = 'expect = { validity = "invalid", anomalies = ["fork"] }'
    assert run(class_file(tmp_path, "Forks"), more=expect).as_expected
    with pytest.raises(knhk.Unsupported, match="does not offer decisions"):
        run(class_file(tmp_path, "Forks", offers=[]), more=expect)


@pytest.mark.usefixtures("without_shrinking")
def test_a_script_finds_a_fork(tmp_path):
    cluster = knhk.Cluster(4, subject=class_file(tmp_path, "Forks"), store=tmp_path / "store")
    with pytest.raises(AssertionError, match="fork"), cluster:
        cluster[0].invoke("add", 7)


@pytest.mark.real_nodes
@pytest.mark.parametrize(("variant", "validity"), [("Node", "valid"), ("Raises", "unknown")])
def test_a_class_is_asked_as_a_process(tmp_path, variant, validity):
    assert result_of(run(class_file(tmp_path, variant), backend="local")).validity == validity


PROGRAM = """
from knhk import Refused

class Set:
    def __init__(self, node):
        self.node, self.elements = node, set()
    def add(self, key, value):
        self.elements.add(value)
    def read(self, key):
        return self.elements
    async def decisions(self):
        {body}

async def start(node):
    return Set(node)
"""
SERVER = """
import sys
sys.path.append({tests!r})
import tiny_adapter
from tiny_adapter import command, init_commands

class Client(tiny_adapter.Client):
    def __init__(self, node):
        super().__init__(node)
        self.node = node
    def decisions(self):
        {body}
"""
BODIES = [
    ("return [b'a', {'b': (1, 2)}]", "valid", ""),
    ("return {'5': self.node.number == 2}", "invalid", ""),
    ("return {1: object()}", "unknown", "not JSON"),
    ("return self.chain", "unknown", "AttributeError"),
]


def assert_result(outcome, validity, words):
    found = result_of(outcome)
    assert found.validity == validity
    assert words in "".join(found.notes) and len(found.notes) == bool(words)


@pytest.mark.parametrize(("body", "validity", "words"), BODIES)
def test_an_asyncio_program_is_asked(tmp_path, body, validity, words):
    (tmp_path / "adapter.py").write_text(PROGRAM.format(body=body))
    assert_result(run(subject_file(tmp_path, adapter="adapter.py")), validity, words)


@needs_virtual_time
@pytest.mark.parametrize(("body", "validity", "words"), [*BODIES[:2], *nightly(*BODIES[2:])])
def test_a_server_is_asked_by_its_client(tmp_path, body, validity, words):
    (tmp_path / "adapter.py").write_text(SERVER.format(tests=str(HERE.parent / "lockstep"), body=body))
    subject = subject_file(tmp_path, adapter="adapter.py", **{"options.way": "synced"})
    assert_result(run(subject, KILL), validity, words)


MAELSTROM = """
import json, sys

for line in sys.stdin:
    message = json.loads(line)
    me, body = message["dest"], message["body"]
    reply = {{"type": body["type"] + "_ok", "in_reply_to": body["msg_id"]}}
    if body["type"] == "echo":
        reply["echo"] = body["echo"]
    if body["type"] == "decisions":
        reply |= {fields}
    print(json.dumps({{"src": me, "dest": message["src"], "body": reply}}), flush=True)
"""


@needs_virtual_time
@pytest.mark.parametrize("backend", ["sim", "local"])
@pytest.mark.parametrize(
    ("fields", "validity", "words"),
    [
        ("{'decisions': [[1, 'a']]}", "valid", ""),
        ("{'decisions': [[1, me]]}", "invalid", ""),
        ("{'decisions': ['a']}", "unknown", "no pair"),
        ("{'type': 'error', 'code': 10}", "unknown", "not-supported"),
    ],
)
def test_a_maelstrom_program_is_asked(tmp_path, backend, fields, validity, words):
    (tmp_path / "node.py").write_text(MAELSTROM.format(fields=fields))
    subject = subject_file(tmp_path, maelstrom=[sys.executable, "node.py"], types=["echo"], takes=None)
    (tmp_path / "echo.toml").write_text(CAMPAIGN.replace("gset", "echo"))
    outcome = knhk.run(tmp_path / "echo.toml", backend=backend, subject=subject, store=tmp_path / "store")
    assert_result(outcome, validity, words)


@pytest.mark.parametrize(
    "returned",
    [None, 7, {True: 1}, {1.5: 1}, {(1, 2): 1}, [float("nan")], ["\ud800"], [{b"key": 1}], ["x" * (9 << 20)]],
)
def test_a_wrong_value_is_one_short_line(returned):
    assert len(from_method(returned)["problem"].splitlines()[0]) <= 300


def test_each_form_gives_the_same_pairs():
    pairs = {"decisions": [[0, "6869"], [1, [1, None]]]}
    assert from_method([b"hi", (1, None)]) == from_method({"0": b"hi", 1: [1, None]}) == pairs
    assert from_pairs(pairs["decisions"]) == pairs
