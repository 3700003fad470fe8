"""A claim that a retry could break is held only after a reset or a lost reply, or its row says why there was none."""

import shutil
from pathlib import Path

import pytest

from harness.fit.fit import RunTarget, plan_for
from harness.fit.runnable.obstacles import runnable_campaigns
from harness.outcome.conclusion import conclude
from harness.outcome.ledger import Ledger
from harness.outcome.outcome import Judged
from harness.outcome.testable import claims_to_test
from harness.plan.bundled import bundled_file
from harness.plan.campaign import read_campaign
from harness.search.seeds.seed import run_seed
from harness.subjects.claims import RESETS_RUN, claims_of
from harness.subjects.subject import REFERENCE, read_subject

CLAIM = "convergence of gcounter"
PARTITION = "opening-partition"


@pytest.fixture
def checkout(tmp_path):
    def where(options="keyed = true", faults='"partition", "link"', types='"gcounter"', keys=""):
        shutil.copy(Path(__file__).with_name("checkout.py"), tmp_path)
        lines = ['name = "checkout"', 'adapter = "checkout.py"', f"types = [{types}]", "durable = false", keys]
        lines.append(f"options = {{ {options} }}")
        for role, load in (("desk", "true"), ("clerk", "false"), ("bank", "false")):
            lines.append(f"roles.{role} = {{ load = {load}, faults = [{faults}] }}")
        (tmp_path / "subject.toml").write_text("\n".join(lines))
        return RunTarget("sim", read_subject(tmp_path / "subject.toml"))

    return where


def row_after(where, *names, chosen=(PARTITION, RESETS_RUN)):
    """Return the claim's row in a sweep of the `chosen` campaigns that has had time for those in `names`."""
    runnable, skipped = runnable_campaigns(map(bundled_file, chosen), where)
    campaigns = {campaign.name: campaign for campaign, _ in runnable}
    ledger = Ledger(must_test_claims=True, claims=claims_to_test(where, campaigns, dict(skipped)))
    for name in chosen:
        ledger.expect(name, obstacle=dict(skipped).get(name, ""))
    for name in names:
        ledger.add(Judged(name, run_seed(campaigns[name], 0, where, store=None)))
    return next(row for row in conclude(ledger).claims if row.name == CLAIM)


@pytest.mark.parametrize(("keyed", "state"), [("false", "broken"), ("true", "held")])
def test_the_opening_finds_a_retry_without_a_key(checkout, without_shrinking, keyed, state):
    row = row_after(checkout(f"keyed = {keyed}"), PARTITION, RESETS_RUN)
    assert (row.state, "without a reset" in row.detail) == (state, False)


@pytest.mark.parametrize("chosen", [(PARTITION, RESETS_RUN), (PARTITION,)])
def test_a_partition_alone_does_not_hold_the_claim(checkout, chosen):
    row = row_after(checkout("keyed = false"), PARTITION, chosen=chosen)
    assert (row.state, row.counts, RESETS_RUN in row.evidence) == ("not tested", True, True)


@pytest.mark.parametrize(
    ("keys", "runs", "reason"),
    [
        ({"options": "keyed = true, udp = true"}, [PARTITION, RESETS_RUN], "no TCP connection"),
        ({"faults": '"partition"'}, [PARTITION], 'no role has "reset"'),
    ],
)
def test_the_row_says_why_a_subject_got_no_reset(checkout, keys, runs, reason):
    row = row_after(checkout(**keys), *runs)
    assert (row.state, reason in row.detail) == ("held", True)


def test_each_type_that_shows_a_second_effect_gets_load_under_resets(checkout):
    once = ["gcounter", "gset", "job-queue", "bank", "queue", "register"]
    where = checkout(types=", ".join(f'"{type}"' for type in (*once, "echo")), keys='tolerates = ["resends"]')
    claims = [claim for claim in claims_of(where.subject) if RESETS_RUN in claim.needed_runs]
    assert {type for claim in claims for type in claim.needs.types} >= set(once)
    assert "resends" in [claim.name for claim in claims]
    plan = plan_for(read_campaign(bundled_file(RESETS_RUN)), 0, where, source=RESETS_RUN)
    assert {operation.type for operation in plan.operations} == set(once)


def test_other_subjects_get_no_further_run(checkout):
    for subject in (checkout(types='"echo", "unique-ids"').subject, REFERENCE):
        assert not any(RESETS_RUN in claim.runs for claim in claims_of(subject))
