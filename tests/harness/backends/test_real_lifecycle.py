"""Starting, breaking off and ending a run on real machines, shown with machines that only remember what is done."""

import asyncio
import signal
import time
from collections import Counter
from collections.abc import Callable
from pathlib import Path
from typing import Any
from unittest.mock import AsyncMock, Mock

import pytest

from checkers.cost.windows import histogram_of
from checkers.history import NodeEvent
from harness.backends.backend import Answer, Op
from harness.backends.kind import BackendKind
from harness.backends.local.hosts import LocalControl, LocalHosts
from harness.backends.local.machines import LocalMachines
from harness.backends.real import backend as backend_module
from harness.backends.real import contract_control
from harness.backends.real.answers import NoAnswer
from harness.backends.real.backend import RealBackend
from harness.backends.real.hosts import Hosts, Network
from harness.backends.real.node_states import NodeStates
from harness.backends.real.starvation import Starvation, StarvedPeriod
from harness.backends.support import support_of
from harness.plan.campaign import parse_campaign
from harness.plan.compiler import compile_campaign
from harness.plan.plan import Plan
from harness.run import execution
from harness.run.execution import Result, execute
from harness.subjects.subject import REFERENCE
from harness.support.errors import HostError, RunBroken

NODES = 5
CAMPAIGN = """
name = "x"
shows = "how a run ends"
[cluster]
nodes = 5
wiring = "direct"
[load]
duration_s = 1.0
[[workloads]]
type = "gset"
rate = 20
"""
PAUSE = '[[faults]]\nfault = "pause"\nnodes = [1]\nstart_s = 0.2\nduration_s = 0.2\n'


def plan(faults: str = "") -> Plan:
    return compile_campaign(parse_campaign((CAMPAIGN + faults).encode(), source="x"), 0, source="x")


class Machines(Hosts):
    """Nodes that always answer, until `fate` or `end` say otherwise."""

    def __init__(self) -> None:
        machines = Mock(LocalMachines, plan=plan(), unused_disks=[], idle_disks=[], memory=dict, containers=frozenset)
        machines.unseen_cpu_ns.return_value = 0
        machines.remote_cpu_reader.return_value = None
        machines.take_events = list
        machines.configure_mock(name="machines", ended=self.ended, pause=self.pause, paused=lambda node: False)
        control = LocalControl(machines, Mock(control_address="node{}".format))
        control.restart = AsyncMock()
        super().__init__(machines, Mock(Network, counts=[]), control)
        self.log: list[str] = []
        self.starting: Callable[[], Any] = lambda: asyncio.sleep(0)
        self.fate: Callable[[], str | None] = lambda: None
        self.crashed: set[int] = set()
        self.pause_seconds = 0.0

    async def start(self) -> None:
        assert self.control.http  # opens the session
        await self.starting()

    def ended(self, node: int) -> str | None:
        return "the dog ate it" if node in self.crashed else None

    def broken(self) -> str | None:
        return self.fate()

    async def pause(self, node: int) -> None:
        await asyncio.sleep(self.pause_seconds)

    async def stop(self, artifacts: Path | None) -> dict[int, str]:
        await self.control.stop()
        self.log.append("stop")
        return {}


class Answers:
    """The control APIs of all nodes: empty, equal, and `SLOW_S` slow with their ticks, of `most` at one time."""

    SLOW_S = 0.3
    asked: list[str]
    most = 0
    compact_ticks = 90

    def __init__(self) -> None:
        Answers.asked = []
        Answers.most = self._inside = 0

    async def close(self) -> None:
        Answers.asked.append("closed")

    async def ask(self, node: str, token: str, ask: Op) -> Answer:
        values: dict[str, Any] = {"read": [], "digest": {"root": "r", "digest": "d"}, "status": {}}
        return Answer("ok", value=values[ask.action]) if ask.action in values else Answer("fail", error="full")

    async def get(self, node: str, token: str, path: str, timeout_s: float, **query: str) -> Any:
        if path != "/ticks":
            raise NoAnswer(path)
        Answers.asked.append(node)
        self._inside += 1
        Answers.most = max(Answers.most, self._inside)
        await asyncio.sleep(self.SLOW_S)
        self._inside -= 1
        times = Counter({Answers.compact_ticks * 250: len(Answers.asked)})  # it grows with each look
        told = {"count": times.total(), "histogram": histogram_of(times).encode().decode()}
        return {"tick_ns": 250, "phases": {"compact": told}}


@pytest.fixture
def machines(monkeypatch: pytest.MonkeyPatch) -> Machines:
    monkeypatch.setattr(contract_control, "ControlClient", Answers)
    return Machines()


def silent(*_event: Any) -> None:
    """An observer that does not care."""


def run(machines: Machines, monkeypatch: pytest.MonkeyPatch, faults: str = "") -> Result:
    kind = BackendKind(
        lambda plan, subject, artifacts: RealBackend(plan, machines, subject, artifacts),
        lambda plan, subject: support_of("machines", subject, ("pause",), {}),
        lambda plan, subject: [],
    )
    monkeypatch.setitem(execution.BACKENDS, "machines", kind)
    return execute(plan(faults), backend="machines")


# Broken off while starting.


def test_an_interrupted_start_waits_for_its_threads_before_anything_is_removed(
    machines: Machines, tmp_path: Path
) -> None:
    backend = RealBackend(plan(), machines, REFERENCE, tmp_path)

    def make() -> None:
        backend._loop.call_soon_threadsafe(backend._interrupt)
        time.sleep(0.3)
        machines.log.append("made")

    machines.starting = lambda: asyncio.to_thread(make)
    with pytest.raises(KeyboardInterrupt):
        backend.start(silent)
    backend.stop()
    assert machines.log == ["made", "stop"]
    assert Answers.asked == ["closed"], "no node is asked that was never up, and no session stays open"


def test_what_no_thread_has_begun_is_not_begun_after_an_interrupt(machines: Machines) -> None:
    backend = RealBackend(plan(), machines, REFERENCE, None)
    more = 50

    def make() -> None:
        backend._loop.call_soon_threadsafe(backend._interrupt)
        time.sleep(0.2)
        machines.log.append("made")

    async def starting() -> None:
        await asyncio.gather(*(asyncio.to_thread(make) for _ in range(more)))

    machines.starting = starting
    with pytest.raises(KeyboardInterrupt):
        backend.start(silent)
    backend.stop()
    assert machines.log[-1] == "stop" and 1 <= machines.log.count("made") < more


def test_an_interrupt_in_the_moment_in_which_all_is_up_is_not_lost(machines: Machines) -> None:
    backend = RealBackend(plan(), machines, REFERENCE, None)

    async def starting() -> None:
        backend._interrupt()

    machines.starting = starting
    with pytest.raises(KeyboardInterrupt):
        backend.start(silent)
    backend.stop()
    assert machines.log == ["stop"]


def test_a_start_that_fails_is_told_as_what_it_is_though_the_machines_are_broken_too(machines: Machines) -> None:
    backend = RealBackend(plan(), machines, REFERENCE, None)
    machines.fate = lambda: "the relay ended"

    async def starting() -> None:
        raise HostError("node 3 does not answer")

    machines.starting = starting
    with pytest.raises(HostError, match="node 3"):
        backend.start(silent)
    backend.stop()


def test_a_run_leaves_the_signals_as_they_were_and_ignores_what_nohup_ignores(machines: Machines) -> None:
    def interrupt(*_arguments: Any) -> None:
        """As `python -m harness` has it."""

    numbers = {signal.SIGTERM: interrupt, signal.SIGHUP: signal.SIG_IGN}
    before = {number: signal.signal(number, handler) for number, handler in numbers.items()}
    try:
        backend = RealBackend(plan(), machines, REFERENCE, None)
        backend.start(silent)
        assert signal.getsignal(signal.SIGHUP) is signal.SIG_IGN
        backend.stop()
        assert {number: signal.getsignal(number) for number in numbers} == numbers
    finally:
        for number, handler in before.items():
            signal.signal(number, handler)


# The end.


@pytest.mark.parametrize(("checks", "looks"), [('[[checks]]\nname = "ticks"\n', 4), ("", 1)])
def test_ticks_are_asked_for_before_the_load_at_each_turn_and_at_the_end(
    checks: str, looks: int, machines: Machines, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Of all nodes at once; where no campaign judges them, at the end alone: each look costs a node some time."""
    events = run(machines, monkeypatch, PAUSE + checks).history.events
    assert Answers.most == NODES
    for name in ("ticks", "floors"):
        told = [event for event in events if isinstance(event, NodeEvent) and (event.name, event.node) == (name, 0)]
        assert len(told) == looks


@pytest.mark.parametrize(("ticks", "verdict"), [(90, "valid"), (110, "invalid")])
def test_a_foreign_mesh_is_judged_by_the_phases_that_it_has(
    ticks: int, verdict: str, machines: Machines, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(Answers, "compact_ticks", ticks)
    monkeypatch.setattr(Starvation, "poll", lambda *_: None)  # these ticks do not depend on this machine
    budget = 'budget = "own"\nsamples_min = 1\nown = { compact = { p50 = 100 } }\n'
    results = run(machines, monkeypatch, f'[[checks]]\nname = "ticks"\n[checks.options]\n{budget}').verdict.results
    assert [one.validity for one in results if one.checker == "ticks"] == [verdict]


def test_a_node_that_has_crashed_is_not_asked_for_its_ticks(
    machines: Machines, monkeypatch: pytest.MonkeyPatch
) -> None:
    machines.crashed = {2}
    run(machines, monkeypatch)
    assert sorted(Answers.asked) == ["closed", "node0", "node1", "node3", "node4"]


def test_a_node_that_ends_in_the_last_moment_has_crashed(machines: Machines) -> None:
    backend, events = RealBackend(plan(), machines, REFERENCE, None), []
    backend.start(lambda node, name, *_rest: events.append((node, name)))
    machines.crashed = {2}
    backend.stop()
    assert (2, "crashed") in events


@pytest.mark.parametrize("when", ["in the midst", "seen at the end only"])
def test_a_broken_run_says_nothing_of_the_mesh(when: str, machines: Machines, monkeypatch: pytest.MonkeyPatch) -> None:
    begun = time.monotonic()
    broken: dict[str, Callable[[], bool]] = {
        "in the midst": lambda: time.monotonic() > begun + 0.6,
        "seen at the end only": lambda: "stop" in machines.log,
    }
    machines.crashed = {2}  # for which the run would be invalid
    machines.fate = lambda: "the relay ended: dog ate it" if broken[when]() else None
    verdict = run(machines, monkeypatch).verdict
    assert verdict.validity == "unknown"
    assert verdict.results[0].notes == ["the harness failed, not the subject: the relay ended: dog ate it"]
    assert machines.log == ["stop"]


def test_an_interrupted_run_is_interrupted_though_it_is_broken_too(machines: Machines) -> None:
    backend = RealBackend(plan(), machines, REFERENCE, None)
    backend.start(silent)
    backend._loop.call_soon(backend._interrupt)
    with pytest.raises(KeyboardInterrupt):
        backend.run()
    machines.fate = lambda: "the relay ended"
    backend.stop()


def test_a_run_that_is_whole_is_judged(machines: Machines, monkeypatch: pytest.MonkeyPatch) -> None:
    machines.crashed = {2}
    outcome = run(machines, monkeypatch)
    assert outcome.verdict.validity == "invalid"
    assert "node-crashed" in {one.name for found in outcome.verdict.results for one in found.anomalies}


def test_only_the_backend_of_a_broken_run_raises(machines: Machines) -> None:
    backend = RealBackend(plan(), machines, REFERENCE, None)
    backend.start(silent)
    machines.fate = lambda: "the relay ended"
    with pytest.raises(RunBroken, match="the relay ended"):
        backend.run()
    backend.stop()


def test_a_process_that_does_not_end_leaves_no_files_and_the_run_unknown(tmp_path: Path) -> None:
    class Stuck:
        def exit_code(self) -> None:
            return

        def terminate(self, wait_s: float) -> int:
            raise HostError("process 7 is not gone after SIGKILL")

    hosts = LocalHosts(plan(), REFERENCE)
    hosts.machines.processes, hosts.machines._directory = {0: Stuck()}, tmp_path / "run"
    (tmp_path / "run").mkdir()
    assert asyncio.run(hosts.stop(None)) == {} and not (tmp_path / "run").exists()
    assert hosts.broken() == "process 7 is not gone after SIGKILL"


# Lateness.


def test_a_harness_that_stood_still_judges_nobody(machines: Machines, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(backend_module, "STALL_NS_MAX", 1)
    machines.crashed = {2}
    verdict = run(machines, monkeypatch).verdict
    assert verdict.validity == "unknown" and "the harness itself stood still for 0." in verdict.results[0].notes[0]


@pytest.mark.parametrize("seconds", [0.0, 2.0])
def test_a_fault_that_takes_long_to_be_in_force_is_drift(
    seconds: float, machines: Machines, monkeypatch: pytest.MonkeyPatch
) -> None:
    machines.pause_seconds = seconds
    drift = run(machines, monkeypatch, PAUSE).drift
    assert drift is not None and drift.p50_ns < 1.9e9
    assert (drift.max_ns > 1.9e9) == (seconds > 0)


def test_a_machine_without_an_idle_processor_is_told_of_every_node(
    machines: Machines, monkeypatch: pytest.MonkeyPatch
) -> None:
    class Starved:
        def __init__(self, begun: int, read: object) -> None:
            self.told = [StarvedPeriod(begun + 200_000_000, 30_000_000)]

        def poll(self, now: int) -> StarvedPeriod | None:
            return self.told.pop() if self.told and now > self.told[0].end else None

    monkeypatch.setattr(backend_module, "Starvation", Starved)
    events = [one for one in run(machines, monkeypatch).history.events if isinstance(one, NodeEvent)]
    told = [one for one in events if one.name == "starved"]
    assert [(one.node, one.data["for_ns"]) for one in told] == [(node, 30_000_000) for node in range(NODES)]
    assert len({one.monotonic for one in told}) == 1, "when that was, and not when it was told"


def test_what_a_killed_node_could_not_tell_any_more_is_lost_evidence(
    machines: Machines, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def get(self: Answers, node: str, token: str, path: str, timeout_s: float, **query: str) -> Any:
        raise NoAnswer("busy")

    monkeypatch.setattr(Answers, "get", get)
    events = run(machines, monkeypatch, PAUSE.replace("pause", "kill")).history.events
    assert [one.node for one in events if isinstance(one, NodeEvent) and one.name == "events-lost"] == [1]


def test_a_kill_during_a_pause_loses_no_events(machines, monkeypatch):
    async def get(self, node, token, path, timeout_s, **query):
        if path != "/events" or machines.machines.pause.called:
            raise NoAnswer("silent")
        return {"events": [], "next": 0}

    machines.machines.pause = AsyncMock()
    monkeypatch.setattr(Answers, "get", get)
    pause = PAUSE.replace("duration_s = 0.2", "duration_s = 0.7")
    kill = PAUSE.replace("pause", "kill").replace("start_s = 0.2", "start_s = 0.4")
    events = run(machines, monkeypatch, pause + kill).history.events
    assert machines.machines.kill.called
    assert "events-lost" not in {event.name for event in events if isinstance(event, NodeEvent)}


def test_what_was_fetched_before_a_pause_is_outdated_when_the_node_continues(machines):
    counts = {"frames_sent": 3}
    states = NodeStates(
        machines, before_kill=AsyncMock(), before_restart=Mock(), before_pause=AsyncMock(return_value=counts)
    )
    asyncio.run(states.pause("pause-0", 1))
    assert states.work_at_pause == {1: counts}
    asyncio.run(states.release("pause-0", 1))
    assert not states.work_at_pause


def test_what_nodes_say_while_they_are_asked_for_ticks_is_no_part_of_the_run(
    machines: Machines, monkeypatch: pytest.MonkeyPatch
) -> None:
    asked: list[str] = []

    async def get(self: Answers, node: str, token: str, path: str, timeout_s: float, **query: str) -> Any:
        if path == "/ticks":
            asked.append(node)
            await asyncio.sleep(3 * backend_module.EVENTS_POLL_INTERVAL_S)
        if path != "/events":
            return {}
        busy = [{"name": "state", "monotonic": 1, "wall": 1, "data": {"to": "partitioned"}}] if asked else []
        after = int(query["after"])
        return {"events": busy[after:], "next": max(after, len(busy)), "lost": 0}

    monkeypatch.setattr(Answers, "get", get)
    events = run(machines, monkeypatch).history.events
    assert asked and not [one for one in events if isinstance(one, NodeEvent) and one.name == "state"]


def test_what_nodes_tell_last_is_in_the_history_and_nothing_is_there_twice(
    machines: Machines, monkeypatch: pytest.MonkeyPatch
) -> None:
    told: dict[str, list[dict[str, Any]]] = {}

    async def ask(self: Answers, node: str, token: str, ask: Op) -> Answer:
        if ask.action == "read":
            events = told.setdefault(node, [])
            events += [
                {"name": "heard", "monotonic": 1, "wall": 1, "data": {"is": len(events) + n}} for n in range(3000)
            ]
        return await plain(self, node, token, ask)

    async def get(self: Answers, node: str, token: str, path: str, timeout_s: float, **query: str) -> Any:
        if path != "/events":
            return {}
        after, events = int(query["after"]), told.get(node, [])
        await asyncio.sleep(0.05)  # fetches overlap
        found = events[after : after + 2048]
        return {"events": found, "next": after + len(found), "lost": 0}

    plain = Answers.ask
    monkeypatch.setattr(Answers, "ask", ask)
    monkeypatch.setattr(Answers, "get", get)
    events = [one for one in run(machines, monkeypatch).history.events if isinstance(one, NodeEvent)]
    heard = [(one.node, one.data["is"]) for one in events if one.name == "heard"]
    assert len(heard) == sum(map(len, told.values())) > 0 and len(set(heard)) == len(heard)
