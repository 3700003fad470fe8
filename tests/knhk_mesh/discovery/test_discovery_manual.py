"""The commands of "Nodes as processes" in docs/reference/mesh-api.md, with real processes."""

import json
import os
import re
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

import pytest

from harness.backends.local.ports import free_ports
from tests.node_process import ROOT, Node, command
from tests.waiting import PATIENCE_S, wait_for

pytestmark = pytest.mark.real_nodes


def test_three_terminals_then_a_move_without_the_seed_then_a_leave(tmp_path):
    ports = dict(zip(["7010", "7011", "7020", "7021", "7030", "7031", "moved"], map(str, free_ports(7)), strict=True))
    section = (ROOT / "docs/reference/mesh-api.md").read_text().partition("## Nodes as processes")[2]
    manual = re.sub(r"\b70[123][01]\b", lambda port: ports[port[0]], section)
    setup, runs, calls = re.findall(r"```sh\n(.*?)```", manual, re.S)
    members, write, read = calls.replace("\\\n", "").splitlines()
    env = {"PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}", "PYTHONPATH": str(ROOT)}

    def sh(script):
        return subprocess.run(["sh", "-ec", script], cwd=tmp_path, env=env, stdout=subprocess.PIPE, timeout=PATIENCE_S)

    def call(line):
        return json.loads(sh(line).stdout or "{}")

    def start(line):
        process = stack.enter_context(subprocess.Popen(line.split(), cwd=tmp_path, env=env))
        stack.callback(process.kill)
        return process

    assert sh(setup).returncode == 0
    with ExitStack() as stack:
        nodes = [start(line) for line in runs.splitlines()]
        wait_for(lambda: len(call(members).get("members", ())) == 3)
        wait_for(lambda: "commit" in call(write))
        wait_for(lambda: call(read).get("value") == ["hello"])

        for node in nodes:
            node.terminate()
        assert [node.wait(PATIENCE_S) for node in nodes] == [0, 0, 0]
        config = tmp_path / "c/node.toml"
        config.write_text(config.read_text().replace(f':{ports["7030"]}"', f':{ports["moved"]}"'))
        for line in runs.splitlines()[1:]:
            start(line)
        wait_for(lambda: "commit" in call(write.replace("hello", "moved")))
        wait_for(lambda: sorted(call(read).get("value", ())) == ["hello", "moved"])
        assert len(call(members)["members"]) == 2

        call(write.replace("/operations", "/leave"))
        wait_for(lambda: len(call(members)["members"]) == 1)
        assert "has left" in call(write)["error"]


@pytest.mark.parametrize(
    ("options", "more", "message"),
    [
        (["--network", "other"], "", "discovery.admission: is not the authority's signature"),
        ([], 'advertise = "0.0.0.0:7000"', "discovery.advertise: peers cannot dial"),
        ([], 'advertise = "127.0.0.1:0"', "discovery.advertise: 127.0.0.1:0 has no port"),
        ([], 'via = { nowhere = "127.0.0.1:1" }', "discovery.via: nowhere has no port"),
        (["--seed", "127.0.0.1:7000"], "", "is not AGENT@HOST:PORT"),
    ],
)
def test_a_mistake_gets_one_line(tmp_path, options, more, message):
    node, key = Node(tmp_path / "a"), str(tmp_path / "authority.key")
    command("keygen", key)
    code, table, error = command("admit", "--authority", key, *options, node.agent)
    if not code:
        node.config.write_text(node.config.read_text() + table + more)
        code, error = node.run()
    assert code == 64 and message in error and error.count("\n") == 1
