"""The opening and a swarm take the power of a single node, unless the subject cannot run alone."""

import pytest
from msgspec.structs import replace

from harness.explain.schedule import schedule_lines
from harness.fit.availability.single_node import DOES_NOT_SERVE
from harness.fit.fit import RunTarget, plan_for
from harness.fit.runnable.obstacles import campaign_obstacles
from harness.search.seeds.seed import run_seed
from harness.shrink.shrink import Shrinker
from harness.subjects.subject import read_subject
from tests.further_cases import nightly
from tests.harness.search.test_swarms import campaign, totals

NAME = "opening-single-node"
PROGRAM = """
import asyncio, os
from knhk import Refused

class Store:
    def __init__(self, way):
        self.way = way
        self.journal = os.open("journal", os.O_RDWR | os.O_CREAT | os.O_APPEND)
        os.fsync(os.open(".", os.O_RDONLY))
        with open("journal") as file:
            self.elements = set(map(int, file.read().split()))

    async def add(self, key, value):
        if self.way == "refuses":
            raise Refused("no quorum")
        os.write(self.journal, b"%d " % value)
        if self.way == "answers-first":
            asyncio.get_running_loop().call_later(0.001, os.fsync, self.journal)
        else:
            os.fsync(self.journal)
        self.elements.add(value)

    async def read(self, key):
        return self.elements

async def start(node):
    if node.options["way"] == "needs-a-peer":
        node.peers[0]
    os.chdir(node.data)
    return Store(node.options["way"])
"""


def where(directory, way, keys=""):
    (directory / "store.py").write_text(PROGRAM)
    text = f'name = "store"\nadapter = "store.py"\ntypes = ["gset"]\noptions.way = "{way}"\n{keys}'
    (directory / "subject.toml").write_text(text)
    return RunTarget("sim", read_subject(directory / "subject.toml"))


@pytest.mark.parametrize(("way", "validity"), [("correct", "valid"), ("answers-first", "invalid")])
def test_the_first_run_finds_an_answer_before_the_sync(tmp_path, way, validity):
    result = run_seed(campaign(NAME), 0, where(tmp_path, way), None)
    assert (result.validity, result.faults) == (validity, (4, 4))


def test_the_smallest_schedule_waits_only_for_the_first_acknowledgement(tmp_path):
    faulty = where(tmp_path, "answers-first")
    shrinker = Shrinker(plan_for(campaign(NAME), 0, faulty, source=NAME), "durability/lost-write", where=faulty)
    list(shrinker.steps())
    assert [op.action for op in shrinker.plan.operations] == ["add"]


def test_the_schedule_says_in_words_what_a_power_loss_waits_for(tmp_path):
    plan = plan_for(campaign(NAME), 0, where(tmp_path, "correct"), source=NAME)
    lines = schedule_lines(replace(plan, operations=()))
    assert any(line.endswith("after node 0 has acknowledged a write (number 7)") for line in lines)


@pytest.mark.parametrize("name", [NAME, *nightly("swarm-single-node")])
@pytest.mark.parametrize("way", ["refuses", "needs-a-peer"])
def test_a_run_of_a_node_that_does_not_serve_alone_is_skipped_and_not_repeated(tmp_path, way, name):
    swept = totals(campaign(name), where(tmp_path, way), range(5))
    assert (swept.ledger.left_out.total(), swept.seeds, swept.not_started) == (1, 0, [])
    assert swept.ledger.campaigns[name].details["one-node-does-not-serve"].startswith(DOES_NOT_SERVE)


@pytest.mark.parametrize(
    ("keys", "reason"), [("nodes = 1", None), ("nodes = 3", "fixes the number"), ("durable = false", "no durability")]
)
def test_the_file_of_the_subject_may_rule_it_out(tmp_path, keys, reason):
    obstacles = campaign_obstacles(campaign(NAME), where(tmp_path, "correct", keys), source=NAME)
    assert [reason in obstacle for obstacle in obstacles] == ([True] if reason else [])
