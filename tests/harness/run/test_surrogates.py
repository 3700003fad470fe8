"""Half a surrogate pair in a subject's text loses no run.  It is stored and shown as its escape."""

import json
import shutil
import sys
from pathlib import Path
from xml.etree import ElementTree

import pytest

import knhk
from checkers.compose import check
from checkers.functions import checker_of
from checkers.history import read_history
from checkers.surrogates import decode_json, storable
from harness.backends.real.answers import decode
from harness.cli.parser import main
from harness.subjects.maelstrom.messages import body_of, parse
from tests.checkers.histories import Book, header
from tests.harness.lockstep.odd_subject import needs_virtual_time

ESCAPE = "\\ud83d"
CAMPAIGN = """
name = "own"
shows = "A few adds."
cluster = { nodes = 1, deadline_s = 0.5 }
load = { duration_s = 0.5 }
workloads = [{ type = "gset", rate = 20, objects = 1 }]
"""
SUBJECTS = {
    "class": 'python = "half_class:WAY"\ntypes = ["gset"]',
    "program": 'adapter = "half_program.py"\ntypes = ["gset"]\noptions.way = "WAY"',
    "server": 'adapter = "half_server.py"\ntypes = ["gset"]\noptions.way = "WAY"',
    "maelstrom": f'maelstrom = ["{sys.executable}", "-S", "half_maelstrom.py", "WAY"]\ntypes = ["g-set"]',
}
KINDS = ["class", "program", *(pytest.param(kind, marks=needs_virtual_time) for kind in ("server", "maelstrom"))]


@pytest.fixture
def arguments(tmp_path, monkeypatch, without_shrinking):
    def of(kind: str, way: str) -> list[str]:
        monkeypatch.chdir(shutil.copytree(Path(__file__).with_name("halves"), tmp_path / "project"))
        monkeypatch.delitem(sys.modules, "half_class", raising=False)
        monkeypatch.syspath_prepend(Path.cwd())
        Path("own.toml").write_text(CAMPAIGN)
        Path("subject.toml").write_text(f'name = "half"\ndurable = false\n{SUBJECTS[kind].replace("WAY", way)}\n')
        return ["own.toml", "--subject", "subject.toml", "--backend", "sim", "--store", "store"]

    return of


@pytest.mark.parametrize("kind", KINDS)
def test_in_a_value(arguments, capsys, kind):
    assert main(["run", *arguments(kind, "value"), "--json"]) == 1
    assert "phantom" in json.dumps(json.loads(capsys.readouterr().out))
    assert main(["show"]) == main(["report"]) == 0
    (page,) = Path("store/report").glob("own-*.html")
    assert ESCAPE in capsys.readouterr().out and ESCAPE in page.read_text()


@pytest.mark.parametrize("kind", KINDS)
def test_in_an_error(arguments, kind):
    assert main(["run", *arguments(kind, "error")]) == 0
    events = read_history(Path("store/own/latest/history.jsonl")).events
    assert any(ESCAPE in (getattr(event, "error", None) or "") for event in events)


@pytest.mark.parametrize(("kind", "way", "code"), [("program", "exception", 1), ("program", "start", 64)])
def test_in_an_exception_of_a_worker(arguments, capsys, kind, way, code):
    assert main(["sweep", *arguments(kind, way), "--seeds", "1-2", "--jobs", "2", "--junit", "junit.xml"]) == code
    assert ESCAPE in "".join(capsys.readouterr())
    if code == 1:
        assert ElementTree.parse("junit.xml").find(".//failure") is not None


def test_in_what_a_users_checker_says():
    def judge(evidence):
        yield knhk.Anomaly("odd", "\ud83d", [], {"value": ["\ud83d"]})
        raise knhk.Unknown("\ud83d")

    book = Book(header(nodes=1, s="gset"))
    verdict = check(book.history, names=["own:judge"], custom={"own:judge": checker_of(judge, "own:judge")})
    assert verdict.results[0].anomalies[0].message == ESCAPE and storable(verdict) is verdict


@pytest.mark.parametrize("read", [decode_json, decode])
def test_json_keeps_whole_pairs_and_tells_halves_apart(read):
    texts = ["\ud83d", "\udc00 \ud83d", "\U0001f600", "\\ud83e", "\\\ud83f", {"\ud800": 1}]
    assert read(json.dumps(texts).encode()) == [
        ESCAPE,
        "\\udc00 \\ud83d",
        "\U0001f600",
        "\\ud83e",
        "\\\\ud83f",
        {"\\ud800": 1},
    ]


def test_a_peer_of_a_maelstrom_program_gets_the_half_unchanged():
    body = json.dumps({"type": "gossip", "text": "\ud83d"}).encode()
    message = parse(b'{"src": "n0", "body": %s, "dest": "n1"}' % body)
    assert bytes(message.body) == body and body_of(message)["text"] == ESCAPE
