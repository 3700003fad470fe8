"""`check-subject` names the ordinary mistakes of adapters and classes, and accepts their correct neighbours."""

import re
import shutil
from pathlib import Path

import pytest

from harness.cli.parser import main
from harness.diagnose.check_subject import adapter, data, trial
from tests.harness.disks.nodes import needs_servers
from tests.harness.namespaces.servers_here import needs_namespaces

HEAD = """
import asyncio, contextlib, sys
import knhk, primary_store
from primary_store import Base, BaseNode, listen
primary = lambda node: node.nodes[0].ip
file = lambda node: node.data / "db"
class Client(Base): pass
class Node(BaseNode): pass
"""
KINDS = {
    "server": """
def command(node):
    return [sys.executable, '-IS', primary_store.__file__, node.ip, primary(node), file(node)]
""",
    "asyncio": """
async def start(node):
    client = Client(node)
    client.listener = await listen(node.ip, primary(node), file(node))
    return client
""",
    "class": "",
}
CLIENT, NODE = "class Client(Base):\n ", "class Node(BaseNode):\n "
LOCK, MEMBERS, LEADER = 'types = ["lock"]', 'offers = ["members"]\nmembers_s = 1', 'offers = ["leader"]'
NO_CAS = CLIENT + "cas = None"
CAS_FALSE = CLIENT + "async def cas(self, key, old, new): return await self.ask('cas', key, old, new)"
CAS_ZERO = CAS_FALSE.replace("return await", "return 0 + await")
CAS_NONE = CAS_FALSE + " or None"
CAS_SILENT = CAS_FALSE.replace("return ", "")
ACQUIRE_FALSE = CLIENT + "async def acquire(self, key, owner): return await self.ask('cas', key, None, owner)"
SWALLOWS = (
    CLIENT
    + "async def write(self, *a):\n  with contextlib.suppress(Exception): await asyncio.wait_for(super().write(*a), 2)"
)
OUTSIDE = "file = lambda node: node.shared / node.name"
ZERO = CLIENT + "def __init__(self, node): self.node, self.address = node, node.nodes[0].ip\n "
FOLLOWS = """async def ask(self, *request):
  try: return await super().ask(*request)
  except ConnectionRefusedError: return await primary_store.exchange(self.node.nodes[1].ip, request)
primary = lambda node: node.ip
"""
APART = "primary = lambda node: node.ip\n"
ONE_KEY = CLIENT + "def ask(s, a, k, *r): return super().ask(a, 'k', *r)"
GREETS = CLIENT + "async def ready(self): await primary_store.exchange(self.node.peers[0].ip, ['read', 'k', 0, 0])"
ANSWERS_FALSE = NODE + "def answer(self, request, result): return knhk.node.Answer(request, result)"
on_both_backends = pytest.mark.parametrize(
    "backend", [pytest.param("local", marks=needs_namespaces), pytest.param("sim", marks=needs_servers)]
)


def case(id, code, exit_code, said, toml=""):
    return pytest.param(code, toml, exit_code, said, id=id)


def a_subject(directory, kind, code, toml=""):
    shutil.copy(Path(__file__).with_name("primary_store.py"), directory)
    module = f"own_{directory.name}"
    (directory / f"{module}.py").write_text("\n".join([HEAD, KINDS[kind], code]))
    own = f'python = "{module}:Node"' if kind == "class" else f'adapter = "{module}.py"'
    types = "" if "types" in toml else 'types = ["register"]'
    (directory / "subject.toml").write_text(f'name = "own"\n{own}\n{types}\n{toml}')
    return "subject.toml"


@pytest.fixture
def check(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(adapter, "LOAD_S", 1.5)
    monkeypatch.setattr(trial, "WAIT_S", 1.0)
    monkeypatch.setattr(data, "SPREAD_S", 0.2)

    def check(kind, code, toml, exit_code, said, *options):
        found = main(["check-subject", a_subject(tmp_path, kind, code, toml), *options])
        out = capsys.readouterr().out
        assert (found, said in out) == (exit_code, True), out
        if exit_code:
            logs = Path(re.search("the logs are in (.*)", out)[1])
            server_log = "history.jsonl" if "sim" in options else "nodes/node0/node.log"
            assert (logs / (server_log if kind == "server" else "")).exists()
        else:
            assert ("note:" in out) == ("note:" in said), out

    return check


@pytest.mark.parametrize(
    ("code", "toml", "exit_code", "said"),
    [
        case("register", "", 0, "the adapter works"),
        case("lock", "", 0, "the adapter works", LOCK),
        case("in-memory", "file = lambda node: '/dev/null'", 0, "the adapter works"),
        case("no-cas", NO_CAS, 0, "note: the adapter has no method cas"),
        case("cas-false", CAS_FALSE, 64, "cas returned False; if the system has refused, raise knhk.Refused"),
        case("cas-zero", CAS_ZERO, 64, "cas returned 1 for one call and 0 for another"),
        case("cas-none", CAS_NONE, 64, "cas returned True for one call and None for another"),
        case("cas-silent", CAS_SILENT, 64, "cas succeeded although the old value was another: a false result"),
        case("cas-writes", CLIENT + "async def cas(s, k, old, new): await s.write(k, new)", 64, "does not compare"),
        case("acquire-false", ACQUIRE_FALSE, 64, "acquire returned False", LOCK),
        case("acquire-silent", ACQUIRE_FALSE.replace("return ", ""), 64, "another owner held the lock", LOCK),
        case("raises", CLIENT + "def write(self, key, value): {}[key]", 64, "never succeeded: KeyError"),
        case("not-ready", CLIENT + "def write(s, k, v): raise OSError('syncing')", 64, "give the client a ready()"),
        case("read-constant", CLIENT + "def read(self, key): return 7", 64, "read returned 7 before any write"),
        case("read-none", CLIENT + "def read(self, key): pass", 64, "read returns a constant"),
        case(
            "read-text", CLIENT + "async def read(s, k): return (v := await super().read(k)) and str(v)", 64, "'1001'"
        ),
        case("one-key", ONE_KEY, 64, 'ignore the key; if the system has only one object, put takes = ["integers"]'),
        case("one-object", ONE_KEY, 0, "works", 'takes = ["integers"]'),
        case("swallows", SWALLOWS, 64, "while all links were down: it hides an error"),
        case("outside", OUTSIDE, 64, "data lies outside node.data"),
        case("outside-lock", OUTSIDE, 64, "data lies outside node.data", LOCK),
        case("no-packets", APART, 64, "for a single server, use --nodes 1"),
        case("apart", APART + GREETS, 64, "the nodes do not form one cluster"),
        case("apart-lock", APART + GREETS, 64, "the nodes do not form one cluster", LOCK),
        case("members-all", CLIENT + "def members(s): return ['n0', 'n1', 'n2']", 64, "still had n2", MEMBERS),
        case("members-self", CLIENT + "def members(s): return [s.node.ip]", 64, "returned ['n0']", MEMBERS),
        case("leader-fixed", CLIENT + "def leader(s): return 'n0'", 0, "note: leader() named no other", LEADER),
        case("leader-self", CLIENT + "def leader(s): return s.node.name", 64, "names that node", LEADER),
    ],
)
def test_an_asyncio_program(check, code, toml, exit_code, said):
    check("asyncio", code, toml, exit_code, said)


@pytest.mark.parametrize(
    ("code", "toml", "exit_code", "said"),
    [
        case("register", "", 0, "the class works"),
        case("lock", "", 0, "the class works", LOCK),
        case("cas-false", ANSWERS_FALSE, 64, "answered False in place of a refusal"),
        case("acquire-false", ANSWERS_FALSE, 64, "answered False in place of a refusal", LOCK),
        case(
            "cas-none",
            ANSWERS_FALSE.replace("t, result)", "t, result or None)").replace("result or None):", "result):"),
            64,
            "answer with Refuse",
        ),
        case("raises", NODE + "def answer(self, request, result): 1 / 0", 64, "ZeroDivisionError"),
        case("outside", NODE + "values = property(lambda _, kept={}: kept, lambda *_: None)", 64, "outside the node's"),
        case(
            "apart", NODE + "primary = property(lambda s: s.config.name, lambda *_: None)", 64, "not form one cluster"
        ),
        case(
            "members", NODE + "def members(s, now): return [s.config.name, *s.config.peers]", 64, "still had", MEMBERS
        ),
    ],
)
def test_a_class(check, code, toml, exit_code, said):
    check("class", code, toml, exit_code, said)


@pytest.mark.parametrize(
    "backend",
    [pytest.param("sim", marks=needs_servers), pytest.param("local", marks=[needs_namespaces, pytest.mark.nightly])],
)
@pytest.mark.parametrize(
    ("code", "toml", "exit_code", "said"),
    [
        case("node-zero", ZERO, 64, "dial only node 0 (n0)"),
        case("outside", OUTSIDE, 64, "data lies outside node.data"),
        case("swallows", SWALLOWS, 64, "write returned although no server could answer"),
        case("cas-zero", CAS_ZERO, 64, "cas returned 1 for one call and 0 for another"),
        case("follows", ZERO + FOLLOWS + "file = lambda node: node.data / 'db'", 0, "ok      dialled nodes"),
        case("fixed-primary", ZERO + "def leader(s): return 'n0'", 0, "note: the clients of all nodes", LEADER),
    ],
)
def test_a_server(check, backend, code, toml, exit_code, said):
    check("server", code, toml, exit_code, said, "--backend", backend)


@needs_namespaces
def test_a_single_server_without_cas(check):
    check("server", NO_CAS, "", 0, "note: the adapter has no method cas", "--nodes", "1")


@on_both_backends
def test_a_single_server_with_clients_on_other_nodes(check, backend):
    idle = "serves = command\ndef command(node): return 'sleep 100' if node.number else serves(node)\n"
    check("server", idle + ZERO, "", 0, "note: only n0 runs a server", "--backend", backend)


@pytest.mark.parametrize(
    ("kind", "code", "toml", "exit_code", "said"),
    [
        ("asyncio", NO_CAS, "", 0, "not tested: cas"),
        ("asyncio", CAS_FALSE, "", 64, "raise knhk.Refused"),
        ("asyncio", CAS_ZERO, "", 64, "raise knhk.Refused"),
        ("asyncio", ACQUIRE_FALSE, LOCK, 64, "raise knhk.Refused"),
        ("class", ANSWERS_FALSE, "", 0, "verdict: valid"),
        ("class", ANSWERS_FALSE, LOCK, 0, "verdict: valid"),
    ],
    ids=["no-cas", "cas-false", "cas-zero", "acquire-false", "class-cas", "class-acquire"],
)
def test_a_campaign_does_not_convict_the_system(tmp_path, monkeypatch, capsys, kind, code, toml, exit_code, said):
    monkeypatch.chdir(tmp_path)
    found = main(["run", "baseline", "--seed", "1", "--subject", a_subject(tmp_path, kind, code, toml)])
    out = "".join(capsys.readouterr())
    assert (found, said in out) == (exit_code, True), out
