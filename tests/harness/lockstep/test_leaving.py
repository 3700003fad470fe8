"""A simulated server that leaves gets the client's notice, and then SIGTERM."""

import json
import sys

import pytest

import knhk
from tests.harness.lockstep.odd_subject import log_of
from tests.harness.lockstep.test_server_runs import pytestmark  # noqa: F401

SERVER = """
import signal, sys, time
def end(*_):
    print("got SIGTERM", flush=True)
    if sys.argv[1] == "ends":
        sys.exit(3)
signal.signal(signal.SIGTERM, end)
time.sleep(1000)
"""
ADAPTER = f"""
def command(node):
    return [{sys.executable!r}, "-S", "-c", {SERVER!r}, node.options["way"]]

class Client:
    def __init__(self, node): pass
    def echo(self, value): return value
    def leave(self): print("gave notice")
"""


@pytest.mark.parametrize(
    ("way", "notice", "log"),
    [
        ("ends", True, ["gave notice", "got SIGTERM"]),
        ("stays", True, ["gave notice", "got SIGTERM"]),
        ("ends", False, []),
    ],
)
def test_a_server_leaves(tmp_path, way, notice, log):
    (tmp_path / "adapter.py").write_text(ADAPTER)
    subject, campaign = tmp_path / "subject.toml", tmp_path / "campaign.toml"
    subject.write_text(f'name = "x"\nadapter = "adapter.py"\ntypes = ["echo"]\noptions.way = "{way}"')
    campaign.write_text(
        'name = "x"\nshows = "x"\ncluster.nodes = 2\nload.duration_s = 2\nworkloads = [{ type = "echo" }]\n'
        f'faults = [{{ fault = "leave", nodes = [1], start_s = 1, notice = {json.dumps(notice)}, required = true }}]'
    )
    run = knhk.run(campaign, backend="sim", subject=subject, store=tmp_path / "store")
    assert run.verdict.validity == "valid"
    assert (log_of(run, 0), log_of(run, 1)) == ([], log)
