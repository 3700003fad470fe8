"""A started node confirms the hooks that planning has read, and following the advice makes the run valid."""

import pytest

import knhk
from checkers.exposure.lies import failed_hooks
from harness.subjects.adapter.own_hooks import has, lacks, report_of
from tests.harness.aio.programs_here import a_program
from tests.harness.lockstep.odd_subject import needs_virtual_time

CALM = knhk.campaign("calm", cluster={"nodes": 1}, load={"duration_s": 1}, workloads=[{"type": "register", "rate": 20}])
STORE = """
class Store:
    values = {}
    def __init__(self, node): pass
    def read(self, key): return self.values.get(key)
    def write(self, key, value): self.values[key] = value
"""
BYZANTINE, CHANGES = 'tolerates = ["byzantine"]', 'offers = ["member-changes"]'
SET_MEMBERS = "store.add_member = store.remove_member = lambda node: None"
SET_SIGN, OWN_SIGN = "store.sign = lambda part: part", "    def sign(self, part): return part\n"
SERVER = """
import sys
def command(node): return [sys.executable, "-S", "-c", "import time; time.sleep(999)"]
Client = Store
for name in ("add_member", "remove_member"):
    setattr(Client, name, lambda self, node: None)
"""


def reasons_of(directory, source, toml):
    run = knhk.run(CALM, subject=a_program(directory, source, toml=toml, type="register"), store=directory / "store")
    reasons = failed_hooks(run.evidence)
    assert run.verdict.validity == ("unknown" if reasons else "valid")
    return reasons


@pytest.mark.parametrize(
    ("methods", "line", "toml", "advice"),
    [
        ("", SET_SIGN, BYZANTINE, "write def sign(self, part)"),
        (OWN_SIGN, SET_SIGN, BYZANTINE, None),
        ("", SET_SIGN, "", None),
        (OWN_SIGN, "del Store.sign", BYZANTINE, "lacks the hook sign"),
        ("", SET_MEMBERS, "", 'add "member-changes" to offers in subject.toml'),
        ("", SET_MEMBERS, CHANGES, None),
        ("", SET_MEMBERS.replace("node", "key, value"), "", None),
        ("", "pass", CHANGES, "write def add_member(self, node)"),
        ("", "object.__setattr__(store, 'cas', print)", "", "write def cas"),
    ],
)
def test_a_program(tmp_path, methods, line, toml, advice):
    start = f"async def start(node):\n    store = Store(node)\n    {line}\n    return store\n"
    reasons = reasons_of(tmp_path, STORE + methods + start, toml)
    assert [advice in reason for reason in reasons] == ([True] if advice else [])


@needs_virtual_time
@pytest.mark.parametrize(("toml", "lines"), [("", 1), (CHANGES, 0)])
def test_a_server(tmp_path, toml, lines):
    assert len(reasons_of(tmp_path, STORE + SERVER, toml)) == lines


def test_a_node_reports_nothing_about_a_method_that_is_in_doubt():
    class Proxy:
        def __getattr__(self, name):
            return print

    class SetsItLater:
        def __init__(self, node):
            self.add_member = print

    assert report_of(Proxy()) == report_of(Proxy) == []
    assert {has("add_member"), lacks("add_member")}.isdisjoint(report_of(SetsItLater))
    assert lacks("remove_member") in report_of(SetsItLater)
