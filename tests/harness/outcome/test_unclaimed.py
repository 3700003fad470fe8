"""Each thing that can make a bundled campaign red has a row, and the key `unclaimed` gives a claim up."""

import json
from typing import get_args

import pytest
from msgspec.structs import replace

from checkers.compose import CHECKERS, traits_of
from checkers.traits import Property
from checkers.verdict import Anomaly
from harness.cli.parser import main
from harness.fit.fit import RunTarget, plan_for
from harness.fit.runnable.obstacles import plan_obstacles
from harness.outcome.conclusion import conclude
from harness.outcome.evidence import _claims_of_anomaly, facts_of_plan
from harness.outcome.ledger import Ledger
from harness.outcome.testable import claims_to_test
from harness.plan.bundled import bundled, large
from harness.plan.campaign import read_campaign
from harness.subjects.claims import TABLE, claims_of
from harness.subjects.subject import Unclaimed, read_subject
from harness.support.errors import BadInput
from tests.further_cases import nightly
from tests.harness.search.test_swarms import campaign, example

LATEST_WINS = """
import time

class Cells:
    def __init__(self):
        self.cells = {}

    def write(self, key, value):
        now = time.time_ns()
        if now >= self.cells.get(key, (0, None))[0]:
            self.cells[key] = (now, value)

    def read(self, key):
        return self.cells.get(key, (0, None))[1]

async def start(node):
    return Cells()
"""
NEED_BUDGETS = ("work", "footprint", "ticks", "latency", "availability")
OF_RECOVERY = {
    "duplication", "latency", "loss", "reordering", "late frames", "old messages", "partition",
    "packet filter", "corruption", "low bandwidth", "disconnect", "reset", "lost reply", "pause",
    "paused holder", "paused thread", "kill", "restart", "join", "slow disk", "crash point", "ambush", "scenes", "lag",
    "burst",
}  # fmt: skip
"""The faults under which each subject must keep its types' guarantees and recover.

docs/reference/claims.md names them.
"""


@pytest.fixture
def cells(tmp_path):
    def where(keys=""):
        (tmp_path / "cells.py").write_text(LATEST_WINS)
        file = tmp_path / "subject.toml"
        file.write_text(f'name = "cells"\nadapter = "cells.py"\ntypes = ["lwwregister"]\n{keys}')
        return RunTarget("sim", read_subject(file))

    return where


def runnable_plans(where, seeds=(0,)):
    for name, path in (bundled() | large()).items():
        written = read_campaign(path)
        for seed in seeds if written.is_swarm else (0,):
            plan = plan_for(written, seed, where, source=name, outline=True)
            if not plan_obstacles(plan, where.backend, where.subject):
                yield plan


def rows_of(where):
    ledger = Ledger(claims=claims_to_test(where, {}, {}), must_test_claims=True)
    return {row.name: row for row in conclude(ledger).claims}


@pytest.mark.parametrize("name", ["", "raft", *nightly("async-set")])
def test_each_anomaly_and_each_fault_of_a_bundled_campaign_has_a_row(name):
    where = example(name) if name else RunTarget()
    claims = claims_of(where.subject)
    rows = {claim.name for claim in claims}
    with_a_row = OF_RECOVERY.union(*(claim.needs.faults for claim in claims))
    missing = set()
    for plan in runnable_plans(where):
        for check in plan.checks:
            checker = CHECKERS[check.name]
            has_no_budget = check.name in NEED_BUDGETS and not check.options
            if has_no_budget or checker.offers not in ("", *where.subject.offers):
                continue
            for anomaly in checker.anomalies:
                if rows.isdisjoint(_claims_of_anomaly(claims, check.name, Anomaly(anomaly, "", []), plan)):
                    missing.add(f"{check.name}/{anomaly}")
        for planned in plan.faults:
            names = facts_of_plan(replace(plan, faults=(planned,)), simulated=True).faults
            if names.isdisjoint(with_a_row):
                missing.add(" or ".join(sorted(names)))
    assert not missing


def test_the_table_names_each_anomaly_that_is_no_wrong_answer():
    named = {name for row in TABLE for name in row.claim.checkers}
    for name, checker in CHECKERS.items():
        if traits_of(name).judges is Property.PERFORMANCE:
            assert name in named or {f"{name}/{anomaly}" for anomaly in checker.anomalies} <= named, name


def test_a_default_claim_has_a_row_that_needs_no_run(cells):
    rows = rows_of(cells())
    for name in ("skew", "disk-errors", "single-node", "memory"):
        assert (rows[name].state, rows[name].counts) == ("not tested", False)


@pytest.mark.parametrize("word", get_args(Unclaimed))
def test_the_row_says_that_a_claim_is_given_up(cells, word):
    row = rows_of(cells(f'offers = ["members"]\nunclaimed = ["{word}"]'))[word]
    assert (row.state, row.counts) == ("not claimed", False)


def test_no_bundled_campaign_has_what_is_given_up():
    def used(where):
        found = set()
        for plan in runnable_plans(where, seeds=range(3)):
            found |= facts_of_plan(plan, simulated=True).faults | {check.name for check in plan.checks}
            found.add(f"{plan.cluster.nodes} nodes")
        return found

    given_up = {"skew", "disk", "failed sync", "leaks", "1 nodes", "leave", "wipe", "restore", "power loss"}
    assert given_up <= used(example("gossip-log"))
    remaining = used(example("gossip-log", unclaimed=get_args(Unclaimed)))
    assert remaining.isdisjoint(given_up) and {"partition", "kill", "scenes"} <= remaining


def test_a_users_campaign_keeps_its_faults(cells):
    mine = replace(campaign("opening-skew"), is_bundled=False)
    where = cells('unclaimed = ["skew"]')
    plan = plan_for(mine, 0, where, source="-", outline=True)
    assert len(plan.faults) == 2 and not plan_obstacles(plan, "sim", where.subject)


@pytest.mark.parametrize(
    ("keys", "problem"),
    [
        ('unclaimed = ["clocks"]', "one of .*skew"),
        ('unclaimed = ["skew"]\ntolerates = ["skew"]', r'tolerates = \["skew"\] claims it'),
        ('unclaimed = ["skew"]\noffers = ["clock"]', r'offers = \["clock"\] claims it'),
        ('unclaimed = ["single-node"]\nnodes = 1', "nodes = 1 claims it"),
    ],
)
def test_a_wrong_or_contradictory_word_is_refused(cells, keys, problem):
    with pytest.raises(BadInput, match=rf"subject.toml: line 4: unclaimed\[0\]: .*{problem}"):
        cells(keys)


@pytest.mark.usefixtures("without_shrinking")
def test_a_failure_names_the_key_and_the_key_ends_the_stored_failure(cells, tmp_path, capsys):
    def options(keys):
        file = cells(f"nodes = 1\ndurable = false\n{keys}").subject.file
        return ["--subject", str(file), "--store", str(tmp_path / "store")]

    def swept(keys):
        capsys.readouterr()
        code = main(["sweep", "--for", "1s", "--until-caught", "--jobs", "1", "--json", *options(keys)])
        return code, {row["name"]: row for row in json.loads(capsys.readouterr().out)["claims"]}["skew"]

    # Which campaign of a timed sweep fails first depends on the machine's speed, so this run stores the failure.
    assert main(["run", "opening-skew", "--seed", "0", *options("")]) == 1
    code, row = swept("")
    assert (code, row["state"]) == (1, "broken") and 'unclaimed = ["skew"] in subject.toml' in row["advice"]
    code, row = swept('unclaimed = ["skew"]')
    assert code != 1 and row["state"] == "not claimed"


@pytest.mark.parametrize(
    "command",
    [
        ["run", "opening-skew"],
        *nightly(["sweep", "opening-skew", "--seeds", "1-3", "--until-caught", "--jobs", "1"]),
        ["sweep", "opening-skew", "--for", "20s", "--until-caught", "--jobs", "1"],
    ],
    ids=["run", "seeds", "timed"],
)
@pytest.mark.usefixtures("without_shrinking")
def test_a_failure_of_a_named_campaign_names_the_key(cells, tmp_path, capsys, command):
    file = cells("nodes = 1\ndurable = false").subject.file
    assert main([*command, "--subject", str(file), "--store", str(tmp_path / "store")]) == 1
    assert capsys.readouterr().out.count('write unclaimed = ["skew"] in subject.toml') == 1
