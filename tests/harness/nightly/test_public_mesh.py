"""A nightly run of the reference mesh also sweeps the public `Mesh`."""

import pytest

from harness.backends.registry import BACKENDS
from harness.embedded_mesh.places import SUBJECT, embedded_campaigns
from harness.nightly import night, night_sweeps
from harness.nightly.public_mesh import NIGHT_S_MIN, PUBLIC_MESH, plan_public_sweep
from harness.nightly.record import Part
from harness.outcome.ledger import ClaimEvidence
from harness.plan.bundled import bundled
from tests.harness.nightly.totals import totals_with


@pytest.fixture
def nightly(tmp_path, monkeypatch):
    """No sweep runs anything.  That of the public `Mesh` returns the given totals."""
    monkeypatch.setattr(night, "bundled", lambda: {"baseline": bundled()["baseline"]})
    monkeypatch.setattr(night, "_canary", lambda: Part("canary", True, ""))
    monkeypatch.setattr(night_sweeps, "begin_laws", lambda *_: None)
    monkeypatch.setattr("harness.search.known_bugs.replay_corpus.entry_files", lambda folder: [])

    def nightly(public, seconds=NIGHT_S_MIN):
        def sweep_for(seconds, options, **_):
            return public if options.campaigns[0][1].subject.file == SUBJECT else totals_with("baseline")

        monkeypatch.setattr(night_sweeps, "sweep_for", sweep_for)
        _, record = night.run_night(tmp_path, seconds=seconds, subject=None, jobs=1, backend="sim")
        return record, next(part for part in record.parts if part.name == PUBLIC_MESH)

    return nightly


@pytest.mark.parametrize(("failed", "result"), [(0, "passed"), (1, "failed")])
def test_a_failure_of_the_public_mesh_fails_the_night(nightly, failed, result):
    totals = totals_with("embedded-waits")
    totals.ledger.campaigns["embedded-waits"].failed = failed
    record, part = nightly(totals)
    assert (record.result, part.ok) == (result, not failed)


def test_its_runs_are_no_evidence_for_the_claims_of_the_night(nightly):
    totals = totals_with("embedded-waits")
    totals.ledger.evidence["convergence"] = ClaimEvidence(held=1)
    nightly(totals)
    assert not totals.ledger.evidence


def test_a_short_night_says_that_it_has_left_the_public_mesh_out(nightly):
    _, part = nightly(totals_with("embedded-waits"), seconds=60)
    assert part.ok is None and "--for 4m" in part.said


def test_without_processes_only_the_power_losses_are_left_out(monkeypatch):
    monkeypatch.setitem(BACKENDS, "local", BACKENDS["local"]._replace(setup_obstacle=lambda subject: "no namespaces"))
    sweep = plan_public_sweep(NIGHT_S_MIN, list(BACKENDS), jobs=1)
    assert sweep.left_out == [Part(f"{PUBLIC_MESH}, embedded-power-loss", None, "left out: no namespaces")]
    assert len(sweep.options.campaigns) == len(embedded_campaigns()) - 1
