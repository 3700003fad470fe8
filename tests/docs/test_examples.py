"""The manual's commands and TOML samples are accepted, and its adapters run beside stand-ins for the user's program."""

import re
import shlex
import sys
import tomllib
from pathlib import Path

import pytest
import tomli_w

import knhk
from harness.cli.parser import build_parser, main
from harness.fit.fit import SIMULATOR, plan_for
from harness.plan.campaign import parse_campaign
from harness.project import find_project
from harness.subjects.subject import read_subject
from tests.harness.namespaces.servers_here import needs_namespaces

ROOT = Path(__file__).parents[2]
DOCS = ROOT / "docs"
PARSER = build_parser()
WRITTEN_BY_INIT = ("my-campaign", "maelstrom-test")
LEAST = {"name": "a", "shows": "b", "workloads": [{"type": "gset"}]}
MYSETS = """
from async_set import AsyncSet, Journal

class Sets(AsyncSet):
    def __init__(self, listen, seeds, path):
        super().__init__(Journal(path / "journal"), listen[0], [ip for ip, _ in seeds], secret=b"")

    async def add(self, key, value):
        super().add(key, value)

    elements = AsyncSet.read
"""
MYDB = """
import json, sqlite3

class connect:
    def __init__(self, ip, port, retries):
        self.db = sqlite3.connect(__file__ + ".db", isolation_level=None, check_same_thread=False)
        self.db.executescript("pragma synchronous = off; create table if not exists kv (key primary key, value)")

    def get(self, key):
        row = self.db.execute("select value from kv where key = ?", [key]).fetchone()
        return row and json.loads(row[0])

    def put(self, key, value):
        self.db.execute("replace into kv values (?, ?)", [key, json.dumps(value)])

    def swap(self, key, old, new):
        self.db.execute("insert or ignore into kv values (?, 'null')", [key])
        values = [json.dumps(new), key, json.dumps(old)]
        return self.db.execute("update kv set value = ? where key = ? and value = ?", values).rowcount
"""
GREETS_ITS_PEERS = """
import socket, sys, time

while not time.sleep(0.1):
    for peer in sys.argv[-1].split(","):
        socket.socket(type=socket.SOCK_DGRAM).sendto(b"hello", (peer, 7000))
"""


def blocks(page, language=r"\w*"):
    found = re.findall(r"^```(\w*)\n(.*?)^```", (DOCS / page).read_text(encoding="utf-8"), re.S | re.M)
    return [text for name, text in found if re.fullmatch(language, name)]


@pytest.mark.parametrize("page", sorted(str(path.relative_to(DOCS)) for path in DOCS.rglob("*.md")))
def test_commands_have_options_campaigns_and_files_that_exist(page):
    text = "".join(blocks(page)).replace("\\\n", " ")
    not_bundled = {*WRITTEN_BY_INIT, *re.findall(r"^# campaigns/(.*)\.toml$", text, re.M)}
    for line in re.findall(r"^(?:\$ |sudo )?(?:\./)?knhk (.*)", text, re.M):
        words = shlex.split(re.sub(r" [>|] .*", "", line), comments=True)
        options = PARSER.parse_args(words)
        assert all((ROOT / word).exists() for word in words if word.startswith("docs/")), line
        named = [*getattr(options, "campaigns", []), *filter(None, [getattr(options, "campaign", None)])]
        for campaign in (name for name in named if name.name not in not_bundled and not name.suffix):
            assert find_project().campaign_file(campaign).is_file(), line


CAMPAIGN_PARTS = [
    *blocks("reference/checkers.md", "toml"),
    *blocks("reference/campaigns.md", "toml"),
    *blocks("reference/sweeps.md", "toml")[:-1],  # the last has options of a subject
    *blocks("reference/mesh-campaigns.md", "toml"),
    *(sample for sample in blocks("reference/byzantine.md", "toml") if sample.startswith("faults")),
]


@pytest.mark.parametrize("sample", CAMPAIGN_PARTS)
def test_a_part_of_a_campaign_compiles(sample):
    campaign = parse_campaign(tomli_w.dumps(LEAST | tomllib.loads(sample)).encode(), source="docs")
    assert plan_for(campaign, 0, SIMULATOR, source="docs").operations


def test_the_samples_of_subjects_and_settings_are_read(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("campaigns").mkdir()
    Path("adapter.py").write_text(blocks("guides/servers.md", "python")[0])
    *faults, ports, toxic = blocks("guides/resets.md", "toml")
    for fault in faults:
        assert parse_campaign(tomli_w.dumps(LEAST | tomllib.loads(fault)).encode(), source="docs").faults
    for sample in (
        *blocks("guides/images.md", "toml"),
        *blocks("guides/owned-keys.md", "toml"),
        blocks("reference/sweeps.md", "toml")[-1],
        blocks("reference/subject.md", "toml")[0],
        ports,
    ):
        table = tomllib.loads(blocks("guides/servers.md", "toml")[0]) | tomllib.loads(sample)
        Path("subject.toml").write_text(tomli_w.dumps(table))
        assert list(read_subject(Path("subject.toml")).types) == table["types"]
    assert parse_campaign(tomli_w.dumps(LEAST | tomllib.loads(toxic)).encode(), source="docs").faults[0].port == "peer"
    Path("pyproject.toml").write_text(blocks("guides/project.md", "toml")[0])
    assert find_project().subject.name == "subject.toml"


def test_the_adapter_of_an_asyncio_program(tmp_path):
    (tmp_path / "async_set.py").write_text((DOCS / "examples/async-set/async_set.py").read_text())
    (tmp_path / "mysets.py").write_text(MYSETS)
    (tmp_path / "adapter.py").write_text(blocks("guides/asyncio.md", "python")[0])
    (tmp_path / "subject.toml").write_text('name = "mysets"\nadapter = "adapter.py"\ntypes = ["gset"]')
    assert knhk.run("halves", seed=1, subject=tmp_path / "subject.toml", store=tmp_path).verdict.validity == "valid"


@needs_namespaces
def test_the_adapter_of_a_server(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    monkeypatch.setattr("harness.diagnose.check_subject.adapter.LOAD_S", 1.3)
    Path("mydb").write_text(f"#!{sys.executable}{GREETS_ITS_PEERS}")
    Path("mydb").chmod(0o755)
    Path("mydb.py").write_text(MYDB)
    empties_the_data = "def prepare(nodes): open(mydb.__file__ + '.db', 'w').close()"
    Path("adapter.py").write_text(blocks("guides/servers.md", "python")[0] + empties_the_data)
    Path("subject.toml").write_text(blocks("guides/servers.md", "toml")[0])
    # The stand-in for mydb has one file for all nodes.  The probes before that of the data's place must pass.
    assert main(["check-subject", "subject.toml"]) == 64
    assert re.search(r"ok +refusals.*\nFAILED +place of the data.*\n.*outside node\.data", capsys.readouterr().out)


def test_the_application_with_a_database_has_its_roles(tmp_path):
    (tmp_path / "adapter.py").write_text(blocks("guides/servers.md", "python")[1])
    (tmp_path / "subject.toml").write_text(blocks("guides/servers.md", "toml")[1])
    roles = read_subject(tmp_path / "subject.toml").layout
    assert [(role.name, len(role.nodes), role.load) for role in roles] == [
        ("db", 1, False),
        ("api", 1, True),
        ("worker", 2, False),
    ]


def test_templates_and_examples_import_only_knhk_and_say_partition():
    files = [*(ROOT / "harness/templates").iterdir(), *DOCS.glob("examples/*/**/*")]
    old = re.compile(r'^\s*(from|import) (harness|checkers|faults|knhk_mesh)\b|fault = "cut"', re.M)
    texts = {path: path.read_text(encoding="utf-8") for path in files if path.suffix in (".py", ".txt", ".toml")}
    assert texts and [path for path, text in texts.items() if old.search(text)] == []
