"""The manual's tables agree with the code, and its links lead somewhere."""

import inspect
import re
import tomllib
from itertools import chain, count, islice, product
from pathlib import Path
from random import Random
from typing import get_args

import pytest

import knhk
from checkers.compose import CHECKERS
from faults.byzantine import STRATEGIES
from faults.grudges import GRUDGES
from faults.kinds import KINDS
from faults.kinds.byzantine import ByzantineSpec
from harness.plan import limits
from harness.plan.bundled import bundled
from harness.plan.campaign import OpenCampaign, Takes, parse_campaign, read_campaign
from harness.plan.workloads import BUNDLED
from harness.plan.workloads.owned_keys import Keys
from harness.plan.workloads.workload import Shares
from harness.subjects.kinds import Offer
from harness.subjects.subject import Subject, Tolerated
from knhk_dev.bench.run import BENCHES
from tests.docs.test_examples import blocks

ROOT = Path(__file__).parents[2]
PRODUCT = ("knhk_mesh", "harness", "faults", "checkers")
SECONDS_MIN, SECONDS_MAX = 8, 120


@pytest.mark.parametrize("name", CHECKERS)
def test_every_checker_is_described(name):
    assert f"| [`{name}`](#{name}) |" in (ROOT / "docs" / "reference/checkers.md").read_text()


def rows(text):
    """The cells of each table row that begins with a name in backticks."""
    return [[cell.strip() for cell in line.split("|")[1:-1]] for line in text.splitlines() if line.startswith("| `")]


def row_names(text):
    return sorted(name for first, *_ in rows(text) for name in re.findall(r"`(.*?)`", first))


def test_each_anomaly_has_one_row_with_its_causes():
    text = (ROOT / "docs" / "reference/checkers.md").read_text().partition("## Anomalies\n")[2].partition("\n## ")[0]
    assert row_names(text) == sorted(f"{name}/{anomaly}" for name in CHECKERS for anomaly in CHECKERS[name].anomalies)
    assert all(all(cells) for cells in rows(text))


def test_an_anomaly_without_a_meaning_in_its_row_has_a_definition():
    text = (ROOT / "docs" / "reference/checkers.md").read_text()
    names = row_names(text.partition("### Under the node contract")[2].partition("\n## ")[0])
    assert names and [name for name in names if f"\n- `{name.partition('/')[2]}`: " not in text] == []


def test_each_key_of_a_subject_has_one_row():
    set_by_reading = {"directory", "file", "compose_project", "maelstrom_workload", "option_choices"}
    keys = set(Subject.__struct_fields__) - {"owned_keys"} - set_by_reading
    keys |= {f"owned_keys.{key}" for key in Keys.__struct_fields__}
    assert row_names((ROOT / "docs" / "reference/subject.md").read_text().partition("## Offers")[0]) == sorted(keys)


@pytest.mark.parametrize(("heading", "words"), [("Offers", Offer), ("Takes", Takes), ("Tolerates", Tolerated)])
def test_each_word_in_the_lists_of_a_subject_has_one_row(heading, words):
    section = (ROOT / "docs" / "reference/subject.md").read_text().partition(f"## {heading}\n")[2].partition("\n## ")[0]
    assert row_names(section) == sorted(get_args(words))


def test_the_index_links_to_each_page():
    docs = ROOT / "docs"
    pages = {*docs.glob("*.md"), *docs.glob("*/*.md")} - {docs / "README.md"}
    linked = {docs / target for target in re.findall(r"\]\((.*?)\)", (docs / "README.md").read_text())}
    assert pages - linked == set()


def described_actions():
    """For each type in the table of actions, the arguments of each method."""
    table = (ROOT / "docs" / "reference/actions.md").read_text().partition("\n## ")[0]
    described = {}
    types = []
    for first, methods in re.findall(r"^\|(.*?)\| (`.*?) \|", table, re.M):
        types = re.findall(r"`(.*?)`", first) or types
        for name, (method, arguments) in product(types, re.findall(r"`(\w+)\((.*?)\)`", methods)):
            described.setdefault(name, {})[method] = re.findall(r"\w+", arguments)
    return described


@pytest.mark.parametrize("name", sorted(BUNDLED.keys() - {"drivers"}))  # test commands have no adapter
def test_the_table_of_actions_has_the_methods_that_a_type_calls(name):
    workload = BUNDLED[name]
    shares = Shares(reads=0.3, removes=0.3 if workload.removes else 0)
    drafts = islice(workload.operations(shares, Random(0), count(1)), 200)
    actions = {action for action, *_ in drafts}.union(workload.reads)
    described = described_actions()[name]
    assert described.keys() == {action.replace("-", "_") for action in actions}
    for arguments in described.values():
        assert (arguments[:1] == ["key"]) != workload.nameless


def test_the_limits_of_a_campaign_are_those_of_the_code():
    text = (ROOT / "docs" / "reference/limits.md").read_text()
    assert f"{limits.NODES.le:,} nodes, {limits.LOAD_S.le:,} s of load" in text
    assert f"{limits.OPERATIONS_MAX:,} operations" in text


def test_every_bench_is_named():
    text = (ROOT / "docs" / "performance.md").read_text()
    paragraph = text.partition("The names of the benches")[2].partition("\n\n")[0]
    assert set(re.findall(r"`(\w+)`", paragraph)) == set(BENCHES)


def test_the_api_reference_has_each_public_name_with_arguments_that_exist():
    table = (ROOT / "docs" / "reference/api.md").read_text().partition("## All names")[2]
    described = dict(re.findall(r"`(\w+)([^`]*)`", " ".join(re.findall(r"^\|(.*?)\|", table, re.M))))
    assert set(described) == set(knhk.__all__)
    for name, arguments in described.items():
        if arguments:
            assert set(re.findall(r"\w+", arguments)) <= set(inspect.signature(getattr(knhk, name)).parameters), name


def test_the_changelog_has_the_version_of_the_package():
    version = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["version"]
    assert f"\n## {version}\n" in (ROOT / "CHANGELOG.md").read_text()


@pytest.mark.parametrize("shape", GRUDGES)
def test_every_grudge_is_named(shape):
    assert f"`{shape}`" in (ROOT / "docs" / "reference/campaigns.md").read_text()


@pytest.mark.parametrize("path", bundled().values(), ids=bundled())
def test_every_campaign_says_what_it_shows_in_one_sentence(path):
    campaign = read_campaign(path)
    assert campaign.name == path.stem
    assert campaign.shows.endswith(".") and campaign.shows[0].isupper() and ". " not in campaign.shows
    if not isinstance(campaign, OpenCampaign):
        assert campaign.load_s <= SECONDS_MAX or campaign.name == "long-outage"  # its length is its point
        assert campaign.load_s >= SECONDS_MIN or campaign.fit.opening


def test_the_campaigns_cover_the_sizes_and_the_faults():
    campaigns = [read_campaign(path) for path in bundled().values()]
    assert {campaign.cluster.nodes for campaign in campaigns} >= {3, 4, 7, 25}
    campaigns.append(read_campaign(ROOT / "docs/examples/etcd/toxics.toml"))  # a toxic names a port of its subject
    head = 'name = "lies"\nshows = "The example of the manual."\nworkloads = [{ type = "gset" }]\n'
    lies = head + blocks("reference/byzantine.md", "toml")[-1]  # and a lie names a kind of message
    campaigns.append(parse_campaign(lies.encode(), source="reference/byzantine.md"))
    kinds = {type(fault).__name__ for campaign in campaigns for fault in campaign.faults}
    kinds.add("OldMessagesSpec")  # an ambush injects it
    kinds.add("ClientToxicSpec")  # it is for scripts
    assert kinds == {kind.spec.__name__ for kind in KINDS.values()}
    campaigns += [read_campaign(bundled()["damaged-files"]).drawn(seed, "")[0] for seed in range(20)]
    fates = {fault.disk for campaign in campaigns for fault in campaign.faults if hasattr(fault, "disk")}
    assert fates == {"keep", "lose-unsynced", "torn", "wipe", "bit-flip", "truncated", "lost-file"}


@pytest.fixture(scope="module")
def bundled_campaigns():
    return {name: read_campaign(path) for name, path in bundled().items()}


@pytest.mark.parametrize("strategy", STRATEGIES)
def test_every_strategy_is_told_by_f_liars_in_some_campaign(strategy, bundled_campaigns):
    """With f above 1, so that as many is more than one; those that need another's help do it with that other's."""
    seats = {}
    for name, campaign in bundled_campaigns.items():
        for fault in campaign.faults:
            if isinstance(fault, ByzantineSpec) and campaign.cluster.nodes > 4:
                named = (fault.strategy,) if isinstance(fault.strategy, str) else fault.strategy
                of = seats.setdefault(name, [(campaign.cluster.nodes - 1) // 3, set(), set()])
                of[1].update(fault.nodes)
                of[2].update([(one, len(fault.nodes)) for one in named])
    alone = [name for name, (f, _, told) in seats.items() if (strategy, f) in told]
    helped = [
        name
        for name, (f, liars, told) in seats.items()
        if strategy == "vouch" and len(liars) == f and (strategy, 1) in told
    ]
    assert alone or helped


@pytest.mark.parametrize("path", bundled().values(), ids=bundled())
def test_a_campaign_that_asks_for_certificates_or_quorum_reads_says_how_many_must_come(path):
    """A mesh that refuses them all says nothing that is wrong."""
    campaign = read_campaign(path)
    if isinstance(campaign, OpenCampaign):
        pytest.skip("its seeds draw too few of them, under too many faults")
    (budget,) = [check.options for check in campaign.checks if check.name == "availability"] or [{}]
    for level, option in (("stable", "stable_ok_min"), ("quorum", "quorum_ok_min")):
        asked = any(getattr(workload, level) for workload in campaign.workloads)
        assert (budget.get(option, 0) > 0) == asked


@pytest.mark.parametrize("strategy", STRATEGIES)
def test_every_strategy_is_described(strategy):
    assert f"`{strategy}`" in (ROOT / "docs" / "reference/mesh-campaigns.md").read_text()


def test_code_refers_to_decisions_and_documents_that_exist():
    decisions = re.findall(r"^\| (\d+) \|", (ROOT / "docs/specification/decisions.md").read_text(), re.M)
    assert decisions == [str(number) for number in range(1, len(decisions) + 1)]
    for path in chain.from_iterable((ROOT / package).rglob("*.py") for package in PRODUCT):
        text = path.read_text()
        assert "spec-defects" not in text, path
        assert all((ROOT / name).is_file() for name in re.findall(r"docs/[\w/-]+\.\w+", text)), path
        assert set(re.findall(r"docs/specification\s+(\d+)", text)) <= set(decisions), path


PAGES = {*ROOT.glob("*.md"), *ROOT.glob("docs/**/*.md"), *ROOT.glob("compose/*.md")}


@pytest.mark.parametrize("path", sorted(page for page in PAGES if "node_modules" not in page.parts), ids=str)
def test_links_and_paths_in_documents_lead_somewhere(path):
    text = path.read_text()
    for target, heading in re.findall(r"\]\((?!https?:)([^)#]*)(?:#([^)]*))?\)", text):
        linked = path.parent / target if target else path
        assert linked.exists(), target
        headings = re.findall(r"^#+ (.*)", linked.read_text(), re.M) if heading else []
        assert not heading or heading in [re.sub(r"[^\w -]", "", one.lower()).replace(" ", "-") for one in headings]
    for name in re.findall(r"`((?:knhk_mesh|harness|faults|checkers|tests)/[\w/.-]*)`", text):
        assert (ROOT / name).exists(), name
