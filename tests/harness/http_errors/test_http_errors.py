"""A caller that mishandles HTTP errors is found on each backend, and a correct one passes."""

from pathlib import Path

import pytest

from faults.kinds.http_error import HttpError
from faults.middlebox.http_choice import ERRORS, HIT
from faults.middlebox.http_errors import NOTHING_TO_HIT
from harness.backends.simulator.lockstep.kernel.isolation import why_not_isolated
from harness.fit.fit import RunTarget, plan_for
from harness.outcome.evidence import impossible_claims
from harness.outcome.protocols import ProtocolUse, protocol_use_of
from harness.plan.bundled import bundled_file
from harness.plan.campaign import read_campaign
from harness.run.execution import execute
from harness.shrink.frozen import frozen
from harness.shrink.shrink import Shrinker
from harness.subjects.claims import claims_of
from harness.subjects.subject import read_subject
from harness.support.errors import BadInput
from tests.further_cases import nightly
from tests.harness.lockstep.odd_subject import needs_virtual_time
from tests.harness.namespaces.servers_here import needs_namespaces, run
from tests.harness.resets.test_resets import anomalies

HERE = Path(__file__).parent
EACH_ERROR = '{ fault = "http-error", start_s = 0.2 }'
TWO_ERRORS = '{ fault = "http-error", errors = ["429", "503-after"], calls = 2, route = "POST /charge/*" }'
WORD = 'tolerates = ["http-errors"]'
needs_isolation = pytest.mark.skipif(bool(why_not_isolated()), reason=f"{why_not_isolated()}")
each_backend = pytest.mark.parametrize(
    ("adapter", "backend"),
    [
        ("charges_program.py", "sim"),
        pytest.param("charges_server.py", "sim", marks=[needs_virtual_time, needs_isolation]),
        pytest.param("charges_server.py", "local", marks=needs_namespaces),
    ],
)


def subject_of(directory, bug="", *, adapter="charges_program.py", padding=0, more=""):
    text = f'name = "shop"\nadapter = "{HERE / adapter}"\ntypes = ["gset"]\ndurable = false\n{more}\n'
    (directory / "subject.toml").write_text(f'{text}options.bug = "{bug}"\noptions.padding = {padding}')
    return read_subject(directory / "subject.toml")


def run_with(subject, faults, backend="sim", seconds=1):
    return run(subject, faults, nodes=2, seconds=seconds, deadline_s=2, backend=backend, repeat=False)


def hits_of(outcome):
    return [(hit.t, hit.data["route"], hit.data["gets"]) for hit in outcome.evidence.told(HIT)]


@each_backend
def test_each_retry_of_a_correct_caller_succeeds(tmp_path, adapter, backend):
    outcome = run_with(subject_of(tmp_path, adapter=adapter), EACH_ERROR, backend, seconds=2.5)
    assert not anomalies(outcome)
    assert {error for _, _, error in hits_of(outcome)} == set(ERRORS)
    assert all(operation.ok for operation in outcome.evidence.operations if operation.action == "add")
    use = protocol_use_of(outcome.evidence, has_verdict=True)
    assert use.seen["http"] == [("node 1", "POST /charge/*"), ("node 1", "POST /list/*")]


@each_backend
def test_an_ignored_status_loses_a_write_that_is_larger_than_the_window(tmp_path, adapter, backend):
    subject = subject_of(tmp_path, "status-ignored", adapter=adapter, padding=400_000)
    outcome = run_with(subject, '{ fault = "http-error", errors = ["503-before"] }', backend, seconds=0.6)
    assert "lost-write" in anomalies(outcome)


@pytest.mark.parametrize(
    ("bug", "error", "expected"),
    [
        ("new-id", "504-after", {"duplicate"}),
        *nightly(("new-id", "cut-body", {"duplicate"})),
        ("new-id", "429", set()),
        *nightly(("status-ignored", "500-after", set())),
    ],
)
def test_only_the_later_errors_let_the_server_act_even_on_a_bad_link(tmp_path, bug, error, expected):
    errors = f'{{ fault = "http-error", errors = ["{error}"], calls = "all", route = "POST /charge/7" }}'
    link = '{ fault = "link", loss = 0.05, duplicate = 0.3, latency_ms = 2, jitter_ms = 2, reorder = 0.3 }'
    assert anomalies(run_with(subject_of(tmp_path, bug), f"{errors}, {link}")) == expected


def test_the_hits_replay_as_steps(tmp_path):
    subject = subject_of(tmp_path, "new-id")
    outcome = run_with(subject, TWO_ERRORS, seconds=0.5)
    assert hits_of(execute(frozen(outcome.plan, outcome.history), subject=subject)) == hits_of(outcome)


@pytest.mark.nightly
def test_the_hits_shrink_to_one(tmp_path):
    subject = subject_of(tmp_path, "new-id")
    outcome = run_with(subject, TWO_ERRORS, seconds=0.3)
    shrinker = Shrinker(
        outcome.plan, "set_full/duplicate", where=RunTarget("sim", subject), budget_s=600, stored=outcome
    )
    smallest = ["node 1 gets 503 for POST /charge/*, after node 0 has acted"]
    assert any([planned.what for planned in shrinker.plan.faults] == smallest for _ in shrinker.steps())


def test_a_run_without_the_fault_leads_to_advice(tmp_path):
    subject = subject_of(tmp_path)
    use = protocol_use_of(run_with(subject, "").evidence, has_verdict=True)
    (advice,) = use.advice(subject)
    assert "POST /charge/*" in advice and '"http-errors"' in advice
    assert not list(use.advice(subject_of(tmp_path, more=WORD)))


def test_servers_with_roles_get_advice_on_look_ups_that_no_run_can_see(tmp_path):
    roles = "roles = { orders = {}, payments = {} }\n"
    (advice,) = ProtocolUse().advice(subject_of(tmp_path, adapter="charges_server.py", more=roles))
    assert '"dns"' in advice
    assert not list(ProtocolUse().advice(subject_of(tmp_path, more=roles)))
    with_word = subject_of(tmp_path, adapter="charges_server.py", more=f'{roles}tolerates = ["dns"]')
    assert not list(ProtocolUse().advice(with_word))


def test_the_summary_names_what_no_error_has_hit():
    use = ProtocolUse(seen={"http": [("a", "GET /"), ("b", "GET /")], "tls": []})
    use.merge(ProtocolUse(seen={"http2": []}, http_hits=[("a", "GET /")]))
    assert dict(use.findings()) == {
        "HTTP errors hit": "1 of 2 pairs of caller and route; not GET / of b",
        "not tested with HTTP errors": "TLS and HTTP/2 between the nodes; switch TLS off for the test, if you can",
    }
    assert dict(ProtocolUse(seen={"upgraded": [], "pipelined": []}).findings()) == {
        "not tested with HTTP errors": "upgraded connections between the nodes",
        "not tested with HTTP errors before the server acts": "requests behind others in a pipeline",
    }


def bundled_plan(name, subject, seed=0):
    return plan_for(read_campaign(bundled_file(name)), seed, RunTarget("sim", subject), source=name)


def test_the_claim_of_a_subject_without_http_has_nothing_to_hit(tmp_path):
    subject = subject_of(tmp_path, adapter="../resets/program_adapter.py", more=f'{WORD}\noptions.retry = "same-id"')
    outcome = execute(bundled_plan("opening-http-errors", subject), subject=subject)
    assert not anomalies(outcome)
    assert impossible_claims(claims_of(subject), outcome) == {"http-errors": NOTHING_TO_HIT}


@pytest.mark.parametrize("word", [WORD, ""])
def test_swarms_draw_the_fault_only_with_its_word(tmp_path, word):
    subject = subject_of(tmp_path, more=word)
    faults = [planned.fault for seed in range(6) for planned in bundled_plan("swarm-gossip", subject, seed).faults]
    assert any(isinstance(fault, HttpError) for fault in faults) == bool(word)


@pytest.mark.parametrize("field", ['route = "/charge"', "calls = 0", "errors = []", 'errors = ["404"]', "share = 0"])
def test_a_wrong_field_is_named(tmp_path, field):
    with pytest.raises(BadInput, match=field.split()[0]):
        run_with(subject_of(tmp_path), f'{{ fault = "http-error", {field} }}')
