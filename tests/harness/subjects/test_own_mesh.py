"""An author's node class runs in the simulator and as processes; whatever is wrong with it is one clear line."""

import re
import sys
from pathlib import Path

import pytest

from checkers.history import read_history
from harness.cli import commands
from harness.cli.parser import main
from harness.node import Answer, Config, Persist, Request, Send, SetTimer
from harness.subjects.sans_io.node_class import CheckedNode, NodeFailed
from harness.subjects.sans_io.node_process.server import read_journal
from tests.faults.relays import needs_toxiproxy

EXAMPLE = Path(__file__).parents[3] / "docs" / "examples" / "gossip-log"
LINES_MAX = 100
CAMPAIGN = """
name = "short"
shows = "A short load."
[cluster]
nodes = 3
transports = ["quic", "tcp"]
[load]
duration_s = 2
[[workloads]]
type = "gset"
rate = 10
"""
NODE = """
from harness.node import *

class Node:
    def __init__(self, config, records): self.peers = config.peers
    def start(self, now): pass
    def receive(self, now, peer, frame): pass
    def timer(self, now, name): pass
    def persisted(self, now, token): pass
    def submit(self, now, request): return [Answer(request, 0)]
"""


def run(capsys, tmp_path, campaign, subject, *options):
    """(exit code, everything printed)."""
    code = main(["run", str(campaign), "--subject", str(subject), "--store", str(tmp_path / "store"), *options])
    said = capsys.readouterr()
    return code, said.out + said.err


@pytest.fixture(autouse=True)
def unshrunk(monkeypatch, without_shrinking):
    """No test here is about smallest schedules."""
    monkeypatch.setattr(commands, "AT_ONCE_S", 0.0)


@pytest.fixture
def own(tmp_path):
    """Writes a module of a name that no other test uses, and a subject that names its class."""
    (tmp_path / "short.toml").write_text(CAMPAIGN)

    def write(text, name="Node"):
        module = f"mesh_{tmp_path.name}"
        (tmp_path / f"{module}.py").write_text(text)
        subject = tmp_path / "subject.toml"
        subject.write_text(f'name = "own"\npython = "{module}:{name}"\ntypes = ["gset"]\n')
        return subject

    yield write
    sys.modules.pop(f"mesh_{tmp_path.name}", None)
    if str(tmp_path) in sys.path:
        sys.path.remove(str(tmp_path))


def test_the_example_is_short():
    assert len((EXAMPLE / "gossip_log.py").read_text().splitlines()) <= LINES_MAX


def test_the_mesh_in_the_document_is_one(capsys, tmp_path, own):
    text = re.search("```python\n(.*?)```", (EXAMPLE.parents[1] / "guides/own-mesh.md").read_text(), re.S)[1]
    code, said = run(capsys, tmp_path, "halves", own(text))
    assert code == 0 and "verdict: valid" in said


@pytest.mark.smoke
@pytest.mark.parametrize("campaign", ["power-cuts", "lossy"])
def test_the_example_is_valid(capsys, tmp_path, campaign):
    code, said = run(capsys, tmp_path, campaign, EXAMPLE / "subject.toml")
    assert code == 0 and "verdict: valid" in said
    assert re.search(r"scope: .* checkers do not apply \(.*visibility", said)


@pytest.mark.smoke
def test_the_bug_in_the_example_is_found(capsys, tmp_path):
    code, said = run(capsys, tmp_path, "power-cuts", EXAMPLE / "hasty.toml")
    assert code == 1 and "lost-write" in said


def test_what_a_class_does_not_tell_of_is_skipped_by_name(capsys, tmp_path):
    campaign = tmp_path / "accept.toml"
    campaign.write_text(
        CAMPAIGN + '[[faults]]\nfault = "kill"\nnodes = [1]\nafter = { after = "accept", node = 1, count = 3 }\n'
    )
    code, said = run(capsys, tmp_path, campaign, EXAMPLE / "subject.toml")
    assert (code, said) == (2, "skipped: gossip-log is a Python class, which has no trigger after accept\n")
    code, said = run(capsys, tmp_path, "equivocators", EXAMPLE / "subject.toml")
    assert code == 2 and "byzantine faults" in said and "stable writes need a program under the node contract" in said


def test_a_replay_finds_the_class_again_or_refuses(capsys, tmp_path, own):
    subject = own((EXAMPLE / "gossip_log.py").read_text())
    code, said = run(capsys, tmp_path, tmp_path / "short.toml", subject)
    assert code == 0
    stored = tmp_path / "store" / "short" / "latest"
    assert read_history(stored / "history.jsonl").header.subject.file == str(subject)
    assert main(["check", str(stored)]) == 0
    assert main(["replay", str(stored), "--store", str(tmp_path / "store")]) == 0
    assert re.search("trace hash: .*", said)[0] in capsys.readouterr().out
    own((EXAMPLE / "gossip_log.py").read_text(), "Gone")
    assert main(["replay", str(stored), "--store", str(tmp_path / "store")]) == 64
    assert capsys.readouterr().err.endswith(f":Gone: mesh_{tmp_path.name}.py has no class Gone\n")


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("def (", "SyntaxError: "),
        ("import no_such_thing", "ModuleNotFoundError: No module named 'no_such_thing' (mesh_"),
        ("raise SystemExit(3)", "SystemExit: 3 (mesh_"),
        ("Node = 7", "has no class Node"),
        (NODE.replace("def timer", "def tick"), "the class has no method timer"),
    ],
)
def test_a_class_that_cannot_be_used_is_one_line(capsys, tmp_path, own, text, said):
    code, told = run(capsys, tmp_path, tmp_path / "short.toml", own(text))
    assert code == 64 and told.count("\n") == 1
    assert told.startswith(f"subject.toml: line 2: python: mesh_{tmp_path.name}:Node: ") and said in told


def test_a_module_that_is_elsewhere_is_not_taken(capsys, tmp_path, own):
    subject = own(NODE)
    subject.write_text('name = "own"\npython = "json:JSONDecoder"\n')
    code, told = run(capsys, tmp_path, tmp_path / "short.toml", subject)
    assert code == 64 and "give yours another name" in told


@pytest.mark.usefixtures("without_shrinking")
def test_what_a_node_raises_is_its_crash(capsys, tmp_path, own):
    text = NODE.replace("return [Answer(request, 0)]", "return 1 / 0")
    code, told = run(capsys, tmp_path, tmp_path / "short.toml", own(text))
    assert code == 1
    assert f"crashed: mesh_{tmp_path.name}:Node.submit: ZeroDivisionError: division by zero (mesh_" in told


class Returns:
    """Returns from each call what it was made with."""

    def __init__(self, config, records):
        self.what = records[0]

    def submit(self, now, request):
        return self.what(request) if callable(self.what) else self.what


@pytest.mark.parametrize(
    ("what", "said"),
    [
        (7, "returned the int 7, and not a list of effects"),
        (SetTimer("x", 1), "returned the SetTimer SetTimer(name='x', after_ns=1), and not a list of effects"),
        ("no", "returned the str 'n' among the effects"),
        ([None], "returned None among the effects"),
        ([Send("bob", b"")], "Send: 'bob' is no peer"),
        ([Send("alice", "text")], "Send: the frame is the str 'text', and not bytes"),
        ([Send("alice", bytes(60_001))], "Send: a frame of 60001 bytes; at most 60000"),
        ([SetTimer("x", 0.1)], "SetTimer: after_ns is the float 0.1, and not an integer"),
        ([Persist("x")], "Persist: the record is the str 'x', and not bytes"),
        ([Answer(7)], "Answer: the request is the int 7, and not the Request"),
        ([Answer(Request(8, "read"))], "Answer: the request has been answered before"),
        (lambda request: [Answer(request, {"a": 1})], "Answer to a read of a gset: Expected `array`, got `object`"),
        (lambda request: (SetTimer("x", 1) for _ in iter(int, 1)), "asked for more than 10000 effects"),
    ],
)
def test_what_a_node_may_not_return_is_named(what, said):
    config = Config("bob", ("alice",), 1, 1, None)
    with pytest.raises(NodeFailed) as caught:
        CheckedNode(Returns, config, [what]).call("submit", None, Request(7, "read", "x", "gset"))
    assert str(caught.value).startswith(f"{__name__}:Returns.submit: {said}")


def test_a_set_is_answered_in_one_order():
    def answer(action, value):
        node = CheckedNode(Returns, Config("bob", (), 1, 1, None), [lambda request: [Answer(request, value)]])
        return node.call("submit", None, Request(7, action, "x", "gset"))[0].value

    assert answer("read", {"b", 1, "a"}) == ["a", "b", 1]
    assert answer("digest", {"b", 1, "a"}) == answer("digest", {"a", "b", 1}) != answer("digest", {"a"})


@pytest.mark.parametrize("left", [0, 3, 9, 12])
def test_a_journal_ends_before_what_was_half_written(tmp_path, left):
    from zlib import crc32

    def framed(record):
        return len(record).to_bytes(4, "big") + crc32(record).to_bytes(4, "big") + record

    path = tmp_path / "journal"
    path.write_bytes(framed(b"one") + framed(b"") + framed(b"three")[:left])
    assert read_journal(path) == [b"one", b""]
    assert path.read_bytes() == framed(b"one") + framed(b"")


@pytest.mark.real_nodes
@pytest.mark.parametrize("transport", ["quic", pytest.param("tcp", marks=needs_toxiproxy)])
def test_the_same_class_keeps_the_node_contract_as_a_process(capsys, transport):
    code = main(["check-subject", str(EXAMPLE / "subject.toml"), "--transport", transport])
    assert code == 0, capsys.readouterr().out


@pytest.mark.real_nodes
def test_a_process_whose_node_raises_ends_with_that_line(capsys, tmp_path, own):
    text = NODE.replace("return [Answer(request, 0)]", "return 1 / 0")
    code, told = run(capsys, tmp_path, tmp_path / "short.toml", own(text), "--backend", "local")
    assert code == 1
    assert f"crashed: exit 70: node: mesh_{tmp_path.name}:Node.submit: ZeroDivisionError: division by zero" in told


@pytest.mark.parametrize("seed", range(4))
def test_a_write_that_takes_effect_during_the_final_reads_is_not_called_lost(capsys, tmp_path, seed):
    """The writes time out in the pause.  After the heal, all roots are equal until the first disk has written."""
    (tmp_path / "paused.toml").write_text(
        CAMPAIGN + 'objects = 6\n[[faults]]\nfault = "pause"\nnodes = [0, 1, 2]\nrequired = false\n'
    )
    _, said = run(capsys, tmp_path, tmp_path / "paused.toml", EXAMPLE / "subject.toml", "--seed", str(seed))
    assert re.search(r"\bvalid +set_full", said) and "invalid" not in said, said


def test_a_class_can_fix_its_number_of_nodes(tmp_path, capsys):
    subject = tmp_path / "four.toml"
    (tmp_path / "four_nodes.py").write_text((EXAMPLE / "gossip_log.py").read_text())
    subject.write_text(
        'name = "four"\npython = "four_nodes:Node"\ntypes = ["gset"]\nnodes = 4\nprevious = "four_nodes:Node"'
    )
    for campaign in ("opening-partition", "rolling-upgrade"):
        code, said = run(capsys, tmp_path, campaign, subject)
        assert code == 0, said
        history = read_history(tmp_path / "store" / campaign / "latest" / "history.jsonl")
        assert len(history.header.nodes) == 4
