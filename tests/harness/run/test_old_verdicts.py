"""The sentences of a stored verdict are parsed only if a release up to 0.4.0 has written it."""

import json

import msgspec

from checkers import client_errors
from checkers.verdict import Verdict, result
from harness.explain.schedule import fingerprint
from harness.explain.untested import untested, untested_actions
from harness.plan.bundled import bundled
from harness.plan.campaign import read_campaign
from harness.plan.compiler import compile_campaign
from harness.run.records.store import VERDICT, read_verdict

LEFT_OUT = "ticks was not checked: it takes no time"
NOT_JUDGED = "bank has no checker, so its results were not judged"
NEVER_SUCCEEDED = "register: never succeeded, so not tested: cas, write"


def stored(tmp_path, results, notes=()):
    (tmp_path / VERDICT).write_text(json.dumps({"validity": "valid", "results": results, "notes": notes}))
    return read_verdict(tmp_path)


def test_an_old_verdict_tells_what_was_not_tested(tmp_path):
    results = [{"checker": "linearizable", "validity": "valid", "notes": [NEVER_SUCCEEDED]}]
    verdict = stored(tmp_path, results, [LEFT_OUT, NOT_JUDGED, "fine"])
    assert untested(verdict)[:2] == [LEFT_OUT, NOT_JUDGED] and len(untested(verdict)) == 4
    assert untested_actions(verdict) == ["cas", "write"]
    assert [remark.checker for remark in verdict.remarks] == ["ticks", ""]


def test_an_old_verdict_tells_that_the_harness_failed(tmp_path):
    results = [{"checker": "run", "validity": "unknown", "notes": ["the harness failed, not the mesh: no relay"]}]
    assert [remark.topic for remark in stored(tmp_path, results).results[0].remarks] == ["harness-failed"]


def test_an_old_cycle_gets_its_claim(tmp_path):
    anomaly = {"name": "G0", "message": "a cycle: a; b", "events": [], "data": {"cycle": {"edges": []}}}
    verdict = stored(tmp_path, [{"checker": "transactions", "validity": "invalid", "anomalies": [anomaly]}])
    assert verdict.results[0].anomalies[0].data == {"cycle": {"edges": [], "claim": "a cycle"}}


def test_an_old_crash_without_a_cause_keeps_its_fingerprint(tmp_path):
    crash = {"name": "node-crashed", "message": "node 1 crashed: KeyError: 7", "events": []}
    verdict = stored(tmp_path, [{"checker": "crashes", "validity": "invalid", "anomalies": [crash]}])
    plan = compile_campaign(read_campaign(bundled()["baseline"]), 0, source="baseline")
    assert fingerprint(plan, verdict) == "crashes/node-crashed (KeyError)"


def test_the_sentences_of_a_new_verdict_are_not_parsed(tmp_path):
    verdict = Verdict("valid", [result("mine:checker", [], notes=[NEVER_SUCCEEDED])], [LEFT_OUT])
    (tmp_path / VERDICT).write_bytes(msgspec.json.encode(verdict))
    assert read_verdict(tmp_path) == verdict and untested(verdict) == []


def test_the_errors_of_clients_are_those_of_stored_histories():
    assert {value for name, value in vars(client_errors).items() if name.isupper()} >= {
        "time-out",
        "no answer",
        "no answer: TimeoutError",
        "no connection",
        "too many requests wait for answers",
        "no client",
        "the node does not run",
        "start has not returned",
    }
