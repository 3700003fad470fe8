"""Each kind of fault begins and ends at its planned time, as a program sees it from the middle of a blocking call."""

from itertools import pairwise
from pathlib import Path
from random import Random

import pytest

import knhk
from faults.kinds import KINDS
from harness.backends.simulator.disk import SYNC_NS_MAX, Delay, Disk
from harness.backends.simulator.lockstep.kernel.isolation import why_not_isolated
from tests.harness.aio.programs_here import ACTIONS, a_program, run_alone
from tests.harness.lockstep.odd_subject import needs_virtual_time

TICKER = Path(__file__).with_name("ticker.py")
AS_PROCESS = f"""
import socket, sys

def command(node):
    words = [node.number, node.options["probe"], node.data, node.nodes[0].name]
    return [sys.executable, "-S", "{TICKER}", *map(str, words)]

class Client:
    def __init__(self, node):
        self.ip = node.ip

    def add(self, key, value, verb="add"):
        with socket.create_connection((self.ip, 7000)) as link:
            link.sendall(f"{{verb}} {{value}}".encode())
            return [int(word) for word in link.recv(10000).split()[1:]]

    def read(self, key):
        return self.add(key, "", "read")
"""
BEGIN_S, END_S = 0.8, 1.6
MARGIN_S = 0.3
"""A few ticks, or the end of one process and the start of the next."""

NODE, LINK = {"nodes": [1]}, {"links": [[1, 0]]}
SEEN = {
    "slow-disk": ("write", {**NODE, "delay_ms": 5000}),
    "slow-disk/O_SYNC": ("synced_write", {**NODE, "delay_ms": 300}),
    "disk": ("write", {**NODE, "error": "full"}),
    "skew": ("clock", {**NODE, "offset_ms": 60_000}),
    "dns": ("lookup", {**NODE, "delay_ms": 0}),
    "pause": ("runs", NODE),
    "pause/its frames": ("datagram", NODE),
    "kill": ("runs", NODE),
    "restart": ("runs", NODE),
    "cut": ("datagram", LINK),
    "cut/a blocking socket": ("call", LINK),
    "link": ("datagram", {**LINK, "loss": 1.0}),
    "link/latency": ("call", {**LINK, "latency_ms": 5000}),
    "disconnect": ("datagram", NODE),
    "reset": ("two_calls", LINK),
    "http-error": ("call", {**LINK, "errors": ["503-before"], "calls": 50}),
}
"""For a kind, or a variant after the slash: the probe of `ticker` that fails under it, and the fields of its table."""
NOT_PROBED = {
    "ends the process as `restart` does": "join leave member new-address restore stranger twins upgrade",
    "acts only through other kinds": "ambush crash-points failover lag pause-holder scenes",
    "acts on frames in the network, as `reset` does": "client-toxic dead-connection lie liar lost-reply old-messages",
    "is a request, or more of them": "burst operator",
    "lasts for the whole run": "small-frames",
    "is not for simulated programs": "byzantine signer toxic wrong-key",
}
IN_LOCKSTEP = [needs_virtual_time, pytest.mark.skipif(bool(why_not_isolated()), reason=f"{why_not_isolated()}")]


def test_each_kind_has_a_probe_or_a_reason():
    """A new kind belongs into SEEN, unless a program can meet it only as it meets a kind that is there."""
    probed = {name.partition("/")[0] for name in SEEN}
    assert sorted([*probed, *" ".join(NOT_PROBED.values()).split()]) == sorted(KINDS)


def times_of_success(folder, way, probe, fault):
    adapter = AS_PROCESS if way == "process" else TICKER.read_text()
    keys = f'[options]\nway = "{way}"\nprobe = "{probe}"\n[roles.store]\n[roles.ticker]\nload = false\n'
    campaign = knhk.campaign(
        "ticks",
        cluster={"nodes": 2},
        load={"duration_s": 2.2},
        workloads=[{"type": "gset", "objects": 1, "rate": 5}],
        faults=[{"start_s": BEGIN_S, "duration_s": END_S - BEGIN_S, "required": False, **fault}],
    )
    run = knhk.run(campaign, subject=a_program(folder, adapter, toml=keys), backend="sim", store=folder)
    assert run.verdict.validity == "valid"
    return sorted(line.t / 1e9 for line in run.evidence.told("log") if line.data["text"] == "ok")


WAYS = {"callback": [], "thread": [pytest.mark.nightly], "process": [pytest.mark.nightly, *IN_LOCKSTEP]}


@pytest.mark.parametrize(
    ("name", "way"),
    [
        pytest.param(name, way, marks=marks)
        for name in SEEN
        for way, marks in WAYS.items()
        if name.partition("/")[0] != "restart" or way == "process"  # an asyncio program gets no SIGTERM
    ],
)
def test_a_blocked_program_sees_the_fault_begin_and_end_on_time(tmp_path, name, way):
    kind = name.partition("/")[0]
    probe, fields = SEEN[name]
    times = times_of_success(tmp_path, way, probe, {"fault": kind, **fields})
    last_before, first_after = max(pairwise(times), key=lambda pair: pair[1] - pair[0])
    assert BEGIN_S - MARGIN_S < last_before < BEGIN_S + 0.02
    assert END_S - 0.02 < first_after < END_S + MARGIN_S


def with_callback(folder, body):
    """Return a set on one node, which runs the body 0.2 s after each start."""
    start = "async def start(node):\n    asyncio.get_running_loop().call_later(0.2, work, node.data / 'file')\n"
    source = f"import asyncio, os, time\ndef work(path):\n{body}\n{start}    return Actions()\n{ACTIONS}"
    return a_program(folder, source)


def printed(run):
    return [line.data["text"] for line in run.evidence.told("log")]


def test_a_callback_that_waits_for_free_space_gets_it(tmp_path):
    body = """
    while True:
        try:
            path.write_text("x")
            return print("written")
        except OSError:
            time.sleep(0.1)
    """
    full = {"fault": "disk", "error": "full", "nodes": [0], "start_s": 0.1, "duration_s": 1}
    assert "written" in printed(run_alone(with_callback(tmp_path, body), faults=[full]))


def test_a_killed_callback_writes_no_more(tmp_path):
    body = """
    if path.exists():
        return print(path.read_text())
    for number in range(10):
        path.write_text(f"step {number}")
        time.sleep(0.2)
    """
    kill = {"fault": "kill", "nodes": [0], "start_s": 0.7, "duration_s": 0.1}
    assert printed(run_alone(with_callback(tmp_path, body), faults=[kill])) == ["step 2"]


def test_a_fault_without_a_planned_time_reaches_a_blocked_callback(tmp_path):
    body = """
    lead = time.time() - time.monotonic()
    time.sleep(1.5)
    print(round(time.time() - time.monotonic() - lead))
    """
    after = {"after": "acknowledge", "node": 0, "count": 1}
    skew = {"fault": "skew", "nodes": [0], "offset_ms": 60_000, "after": after, "duration_s": 1}
    workloads = [{"type": "gset", "rate": 100, "reads": 0.0}]
    assert printed(run_alone(with_callback(tmp_path, body), faults=[skew], workloads=workloads)) == ["-60"]


def test_a_run_in_which_a_callback_stands_still_replays(tmp_path):
    pause = {"fault": "pause", "nodes": [0], "start_s": 0.5, "duration_s": 1}
    run = run_alone(with_callback(tmp_path, "    time.sleep(0.8)"), faults=[pause])
    assert run.verdict.validity == "valid"
    assert knhk.replay(run).trace_hash == run.trace_hash


def test_the_sync_of_a_node_class_ends_with_the_slow_disk():
    disk = Disk(Random(0))
    disk.delays["slow"] = Delay(60 * 10**9, ends_at=2 * 10**9)
    done_at, _ = disk.write(10**9, ())
    assert 0 < done_at - 2 * 10**9 <= SYNC_NS_MAX
