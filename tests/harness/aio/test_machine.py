"""Each node of an asyncio program has its own environment and its own monotonic clock."""

import subprocess
import sys
from contextlib import closing
from pathlib import Path

import pytest

import knhk
from tests.harness.aio.programs_here import a_program, run_alone, starting_with
from tests.harness.namespaces.servers_here import needs_namespaces

SCENES = Path(__file__).with_name("file_scenes.py").read_text()
ENVIRONMENT = """
import settings, time
from json import dumps as as_text
PORTS = {}
PORTS["first"] = 7000
def port(node):
    return PORTS["first"] + node.number
def environment(node):
    settings = {"PORT": port(node), "PEERS": as_text([peer.name for peer in node.peers])}
    return settings | {"TZ": f"UTC-{node.number}"}
"""
NATIVE = "c = ctypes.CDLL(None); c.getenv.restype = ctypes.c_char_p; "


def two_nodes(directory, backend="sim"):
    (directory / "settings.py").write_text("import os\nPORT = os.environ['PORT']")
    subject = a_program(directory, SCENES + ENVIRONMENT, type="register")
    return closing(knhk.Cluster(2, subject=subject, store=directory, backend=backend))


def on_each(cluster, line):
    return [cluster[node].invoke("run", line) for node in (0, 1)]


@pytest.mark.smoke
@pytest.mark.parametrize("backend", ["sim", pytest.param("local", marks=needs_namespaces)])
def test_each_start_of_each_node_has_its_own_environment(tmp_path, backend):
    with two_nodes(tmp_path, backend) as cluster:
        seen = on_each(cluster, "import settings, time; settings.PORT, os.getenv('PEERS'), time.localtime(0).tm_hour")
        assert seen == ["('7000', '[\"n1\"]', 0)", "('7001', '[\"n0\"]', 1)"]
        cluster[0].invoke("run", "os.environ['A'] = 'a'; os.putenv('B', 'b'); del os.environ['PEERS']; 0")
        line = NATIVE + "os.environb.get(b'A'), os.getenv('B'), c.getenv(b'A'), c.getenv(b'B'), c.getenv(b'PEERS')"
        assert on_each(cluster, line) == ["(b'a', None, b'a', b'b', None)", "(None, None, None, None, b'[\"n0\"]')"]
        with cluster.kill(0):
            pass
        assert cluster[0].invoke("run", line) == "(None, None, None, None, b'[\"n1\"]')"


@pytest.mark.parametrize(("result", "said"), [("[]", "returned"), ("{'A=': 1}", "'A=' cannot be set")])
def test_a_wrong_environment_gets_one_line(tmp_path, result, said):
    with pytest.raises(knhk.BadInput, match=f"adapter.py: environment.* {said}"):
        run_alone(a_program(tmp_path, starting_with("pass") + f"def environment(node): return {result}"))


def test_the_standard_library_may_ask_about_the_machine(tmp_path):
    line = (
        "import ctypes.util, platform, uuid; from harness.backends.simulator.aio import running; "
        "ctypes.util.find_library('c'), ctypes.util.find_library('none'), platform.processor(), uuid.uuid1(); "
        "platform.architecture(), platform.platform(), tuple(platform.uname()); "
        "assert os.uname().sysname != 'Linux' or platform.release() == os.uname().release == '6.1.0-knhk'; "
        "assert platform.node() == os.uname().nodename == node.name and os.getenv('PATH') and not running.on_switch"
    )
    assert run_alone(a_program(tmp_path, starting_with(line))).verdict.validity == "valid"


def test_the_simulator_starts_in_a_python_that_cannot_search_for_libraries():
    code = (
        "import sys; sys.modules['ctypes.util'] = None; "
        "from harness.backends.simulator.aio import lookups; lookups.install()"
    )
    ended = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=False)
    assert ended.returncode == 0, ended.stderr


def test_the_monotonic_clock_survives_a_kill_and_starts_anew_after_a_power_loss(tmp_path):
    line = (
        "import asyncio, time; clocks = time.monotonic, time.perf_counter, asyncio.get_running_loop().time; "
        "[shown] = {clock() for clock in clocks} | {time.clock_gettime(time.CLOCK_BOOTTIME)}; shown"
    )
    with two_nodes(tmp_path) as cluster:
        seen = [list(map(float, on_each(cluster, line)))]
        for disk in ("keep", "lose-unsynced"):
            with cluster.kill(0, disk=disk):
                pass
            seen.append(list(map(float, on_each(cluster, line))))
    (first, other), (killed, _), (rebooted, later) = seen
    assert abs(first - other) > 60
    assert first <= killed < first + 10 and rebooted < 70 and other <= later < other + 10
