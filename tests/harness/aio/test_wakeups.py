"""A simulated event loop finds several events in one turn, as a real one does."""

from contextlib import closing

import pytest

import knhk
from harness.backends.simulator.aio.wakeups import BusySlots
from harness.explain.event_words import EventWords
from harness.explain.render import failing_anomalies
from harness.explain.schedule import schedule_lines, size
from harness.plan.plan import LATE_NS
from harness.run.execution import execute
from harness.run.target import where_to
from harness.shrink.shrink import Shrinker
from harness.shrink.simpler import with_punctual_loops
from tests.harness.aio.programs_here import a_program, run_alone

LOST = "durability/lost-write"
SETS = """
import asyncio, threading

class Sets:
    elements = frozenset()

    async def racing(self, value):
        before = self.elements
        await asyncio.sleep(0)
        self.elements = before | {value}

    async def in_order(self, value):
        loop, staged = asyncio.get_running_loop(), []
        loop.call_soon(staged.append, value)
        await asyncio.sleep(0)
        self.elements |= {staged.pop()}

    async def forgetful(self, value):
        self.elements = frozenset([value])

    async def add(self, key, value):
        work = self.METHOD(value)
        await asyncio.wrap_future(asyncio.run_coroutine_threadsafe(work, self.loop))

    def read(self, key):
        return set(self.elements)

async def start(node):
    sets = Sets()
    sets.loop = asyncio.get_running_loop()
    if IN_THREAD:
        sets.loop = asyncio.new_event_loop()
        threading.Thread(target=sets.loop.run_forever, daemon=True).start()
    return sets
"""
LOAD = {
    "cluster": {"nodes": 1, "deadline_s": 1},
    "load": {"duration_s": 1},
    "workloads": [{"type": "gset", "objects": 1, "rate": 200, "clients": 8, "reads": 0}],
}
TURNS = """
import asyncio, socket, time

class Turns(asyncio.DatagramProtocol):
    def __init__(self, node):
        self.peer, self.order = (node.nodes[0].ip, 7000), []

    def note(self, what):
        self.order.append(what)
        asyncio.get_running_loop().call_soon(self.order.append, f"after {what}")

    def datagram_received(self, data, sender):
        self.note("socket")

    def arm(self, key, block_s):
        loop = asyncio.get_running_loop()
        loop.call_later(0.2, self.note, "timer")
        loop.call_later(0.1, time.sleep, block_s)

    def send(self, key):
        asyncio.get_running_loop().call_later(0.4, self.transport.sendto, b"x", self.peer)

    def seen(self, key):
        return self.order

async def start(node):
    turns = Turns(node)
    turns.transport, _ = await asyncio.get_running_loop().create_datagram_endpoint(lambda: turns, (node.ip, 7000))
    return turns
"""


def sets(directory, method, *, in_thread=False):
    return a_program(directory, SETS.replace("METHOD", method).replace("IN_THREAD", str(in_thread)))


def run_again(plan, subject):
    where = where_to("sim", subject)
    return execute(plan, backend=where.backend, subject=where.subject, repeat=False)


@pytest.mark.parametrize("in_thread", [False, True])
@pytest.mark.parametrize(("method", "anomalies"), [("racing", [LOST, "set_full/lost"]), ("in_order", [])])
def test_a_late_loop_shows_a_race_and_keeps_the_order_of_callbacks(tmp_path, method, anomalies, in_thread):
    run = run_alone(sets(tmp_path, method, in_thread=in_thread), **LOAD)
    assert failing_anomalies(run.verdict) == anomalies
    assert run.verdict.validity == ("invalid" if anomalies else "valid")


@pytest.mark.parametrize(
    ("stall", "order"),
    [
        ("none", ["timer", "after timer", "socket", "after socket"]),
        ("pause", ["socket", "timer", "after socket", "after timer"]),
        ("blocking call", ["socket", "timer", "after socket", "after timer"]),
    ],
)
def test_after_a_stall_one_turn_takes_the_sockets_and_then_the_timers(tmp_path, stall, order):
    subject = a_program(tmp_path, TURNS, type="register")
    with closing(knhk.Cluster(2, subject=subject, store=tmp_path)) as cluster:
        cluster[0].invoke("arm", 1 if stall == "blocking call" else 0)
        cluster[1].invoke("send")
        if stall == "pause":
            cluster.pause(0, duration_s=1)
        cluster.sleep(2)
        assert cluster[0].invoke("seen") == order


def test_a_late_wakeup_does_not_depend_on_earlier_ones():
    every, some = BusySlots(1, 0), BusySlots(1, 0)
    every.begin(0)
    some.begin(0)
    delays = {now: every.delay(now) for now in range(0, 1000 * LATE_NS, LATE_NS // 3)}
    assert all(some.delay(now) == delays[now] for now in list(delays)[::7])
    assert 0.05 < sum(map(bool, delays.values())) / len(delays) < 0.15
    assert max(delays.values()) <= LATE_NS


@pytest.mark.parametrize("method", ["racing", "forgetful"])
def test_a_smallest_schedule_names_late_wakeups_only_if_it_needs_them(tmp_path, method):
    subject = sets(tmp_path, method)
    short = LOAD | {"load": {"duration_s": 0.2}}
    shrinker = Shrinker(run_alone(subject, **short).plan, LOST, where=where_to("sim", subject))
    list(shrinker.steps())
    smallest = shrinker.plan
    assert size(smallest) == 2
    lines = schedule_lines(smallest, EventWords(run_again(smallest, subject).history))
    needs_them = LOST not in failing_anomalies(run_again(with_punctual_loops(smallest), subject).verdict)
    assert ("wakes up to 10 ms late" in lines[0]) == needs_them == (method == "racing")
