"""Faults on real nodes, on hosts that only write down what is asked of them."""

import asyncio
import time
from types import SimpleNamespace

import pytest

from faults.kinds.byzantine import Byzantine
from faults.kinds.cut import Cut
from faults.kinds.disconnect import Disconnect
from faults.kinds.kill import Kill
from faults.kinds.pause import Pause
from faults.kinds.skew import Skew
from faults.planned import At, PlannedFault
from harness.backends.real.answers import NoAnswer
from harness.backends.real.faults import RealFaults
from harness.backends.real.hosts import ClockLead
from harness.support.errors import HostError

EVIDENCE = {"bites": 1, "bit": 1, "of": 1, "disk": "wipe", "nodes": "1"}


class Hosts:
    """Nodes that are up, paused or dead; `log` has every order, in order."""

    name = "fake"

    def __init__(self) -> None:
        self.log: list[str] = []
        self.state: dict[int, str] = {}
        self.crashed: set[int] = set()
        self.broken: set[str] = set()
        self.lives: dict[int, int] = {}
        self.emptied: set[int] = set()
        self.pause_fails: set[int] = set()
        self.disconnect_fails: set[int] = set()
        self.crashes_at_restart: set[int] = set()
        self.clock_files: dict[int, int] = {}
        self.kills_nothing = self.wipes_nothing = False
        self.unconfirmed: set[str] = set()  # orders that fail once, after they have taken effect

    async def _do(self, what: str, node: int, state: str) -> None:
        await asyncio.sleep(0)
        fails_on = {"pause": self.pause_fails, "disconnect": self.disconnect_fails}.get(what, set())
        if what in self.broken or node in fails_on:
            raise HostError(f"{what} does not work")
        self.log.append(f"{what} {node}")
        self.state[node] = state
        if what in self.unconfirmed:
            self.unconfirmed.remove(what)
            raise HostError(f"{what} is not confirmed")

    async def kill(self, node: int, *, wipe: bool) -> None:
        if self.kills_nothing:
            return
        await self._do("wipe" if wipe else "kill", node, "dead")
        if wipe and not self.wipes_nothing:
            self.emptied.add(node)

    async def restart(self, node: int) -> None:
        if node in self.crashes_at_restart:
            self.crashed.add(node)
            raise HostError("ended while starting")
        await self._do("restart", node, "up")
        self.emptied.discard(node)
        self.lives[node] = self.lives.get(node, 0) + (not self.kills_nothing)

    def note_start(self, node: int) -> None:
        pass

    def life(self, node: int) -> str:
        return f"{node}:{self.lives.get(node, 0)}"

    def is_empty(self, node: int) -> bool:
        return node in self.emptied

    async def pause(self, node: int) -> None:
        await self._do("pause", node, "paused")

    async def resume(self, node: int) -> None:
        await self._do("resume", node, "up")

    def paused(self, node: int) -> bool:
        return self.state.get(node) == "paused"

    async def set_connected(self, node: int, *, connected: bool) -> None:
        await (self._do("reconnect", node, "up") if connected else self._do("disconnect", node, "alone"))

    async def is_connected(self, node: int) -> bool:
        return self.state.get(node) != "alone"

    async def drop(self, node: int, peers: list[int], fault: str) -> None:
        await self._do(f"{fault}: drop {peers} at", node, "up")

    async def allow(self, node: int, peers: list[int], fault: str) -> int:
        await self._do(f"{fault}: allow {peers} at", node, "up")
        return 7

    def ended(self, node: int) -> str | None:
        return "exit 1" if node in self.crashed else None


MACHINE_AHEAD_NS = 7 * 10**9
"""The nodes are in a virtual machine with its own clock."""


class Run:
    """A fault list to play: what was done, and what each fault was told to have come to."""

    def __init__(self) -> None:
        self.hosts = Hosts()
        self.clocks: dict[int, int] = {}
        self.deaf: set[int] = set()
        self.restless: set[int] = set()
        self.told: list[tuple[str, dict, str | None]] = []
        self.broke: list[str] = []
        self.restarted: list[int] = []
        self.stuck_clocks = False
        self.reads_clock_file = True
        self.boot_clocks: list[int] = []
        self.slow_s = (0.0, 0.0)  # before the clock is read, and after
        self.lying: dict[tuple[str, int], int] = {}  # how often it will have lied
        self.faults = RealFaults(
            SimpleNamespace(machines=self.hosts, network=self.hosts, control=self, restart=self.hosts.restart),
            transport="quic",
            before_kill=self.before_kill,
            before_restart=self.boot,
            abort=self.broke.append,
        )

    def boot(self, node: int) -> None:
        self.restarted.append(node)
        self.clocks[node] = self.hosts.clock_files.get(node, 0) if self.reads_clock_file else 0
        self.boot_clocks.append(self.clocks[node])

    def clock_lead(self) -> ClockLead:
        return ClockLead(wall=MACHINE_AHEAD_NS)

    async def preset_clock(self, node: int, offset_ns: int) -> None:
        assert self.hosts.state[node] != "up"
        self.hosts.clock_files[node] = offset_ns

    async def status(self, node: int, timeout_s: float = 2.0):
        if self.hosts.state.get(node, "up") != "up" and node not in self.restless:
            raise NoAnswer("stands still")
        before_s, after_s = self.slow_s
        await asyncio.sleep(before_s)
        told = {"wall": time.time_ns() + MACHINE_AHEAD_NS + self.clocks.get(node, 0)}
        await asyncio.sleep(after_s)
        return told

    async def set_clock(self, node: int, offset: int) -> None:
        if node in self.deaf:
            raise NoAnswer("deaf")
        if not self.stuck_clocks:
            self.clocks[node] = offset

    async def set_strategy(self, node: int, fault: str, strategy: str | None) -> int:
        if node in self.deaf or self.hosts.paused(node):
            raise NoAnswer("deaf")
        if strategy is None:
            return self.lying.pop((fault, node))
        self.lying[fault, node] = 5
        return 0

    async def before_kill(self, node: int) -> None:
        self.hosts.log.append(f"last words {node}")

    def inject(self, id: str, fault) -> None:
        planned = PlannedFault(id=id, fault=fault, start=At(0))
        self.faults.inject(planned, lambda evidence, problem: self.told.append((f"+{id}", evidence, problem)))

    def lift(self, id: str, fault) -> None:
        planned = PlannedFault(id=id, fault=fault, start=At(0))
        self.faults.lift(planned, lambda evidence, problem: self.told.append((f"-{id}", evidence, problem)))


def play(script) -> Run:
    async def run() -> Run:
        made = Run()
        for step in script(made):
            await made.faults.wait_until_settled()
            if step:
                await asyncio.sleep(step)
        await made.faults.wait_until_settled()
        await made.faults.close()
        return made

    return asyncio.run(run())


def test_a_kill_is_told_after_the_node_s_last_words_and_undone_by_a_restart() -> None:
    def script(run):
        run.inject("k", Kill(nodes=(1,), disk="wipe"))
        yield
        run.lift("k", Kill(nodes=(1,), disk="wipe"))
        yield

    run = play(script)
    assert run.hosts.log == ["last words 1", "wipe 1", "restart 1"]
    assert run.restarted == [1]
    assert run.told == [
        ("+k", {"killed": 1}, None),
        ("-k", {"bites": 1, "bit": 1, "of": 1, "disk": "wipe", "nodes": "1"}, None),
    ]


def test_a_cut_by_packet_filter_is_rules_on_both_ends_that_count_what_they_drop() -> None:
    cut = Cut(links=((0, 1), (1, 0), (2, 1), (1, 2)), by="filter")

    def script(run):
        run.inject("c", cut)
        yield
        run.lift("c", cut)
        yield

    run = play(script)
    rules = ["[0, 2] at 1", "[1] at 0", "[1] at 2"]
    assert sorted(run.hosts.log[:3]) == [f"c: drop {rule}" for rule in rules]
    assert sorted(run.hosts.log[3:]) == [f"c: allow {rule}" for rule in rules]
    assert run.told == [("+c", {"links": 4}, None), ("-c", {"bites": 21, "dropped": 21}, None)]


def test_a_node_without_its_network_gets_it_back_also_when_another_could_not_lose_it() -> None:
    def script(run):
        run.inject("d", Disconnect(nodes=(0, 1)))
        yield
        run.lift("d", Disconnect(nodes=(0, 1)))
        yield
        run.hosts.disconnect_fails = {1}
        run.inject("e", Disconnect(nodes=(0, 1)))
        yield

    run = play(script)
    assert run.told[1] == ("-d", {"bites": 2, "bit": 2, "of": 2, "nodes": "0,1"}, None)
    assert run.told[2][2] and not run.broke
    assert run.hosts.state == {0: "up", 1: "up"} and run.hosts.log.count("reconnect 1") == 1


@pytest.mark.parametrize("flaw", ["kills_nothing", "wipes_nothing"])
def test_a_kill_that_was_not_seen_to_take_a_life_or_a_disk_did_not_bite(flaw: str) -> None:
    def script(run):
        setattr(run.hosts, flaw, True)
        run.inject("k", Kill(nodes=(1,), disk="wipe"))
        yield
        run.lift("k", Kill(nodes=(1,), disk="wipe"))
        yield

    evidence = play(script).told[1][1]
    assert (evidence["bites"], evidence["bit"], evidence["of"]) == (0, 0, 1)
    assert evidence["nodes"] == "1", "who was to be wiped may have been, and nobody may be blamed for it"


def test_what_fails_in_part_is_undone_in_full() -> None:
    def script(run):
        run.hosts.pause_fails = {1}
        run.inject("p", Pause(nodes=(0, 1)))
        yield

    run = play(script)
    assert run.hosts.state[0] == "up" and run.hosts.log.count("resume 0") == 1
    assert run.told[0][2] and not run.broke


@pytest.mark.parametrize(("order", "fault"), [("pause", Pause(nodes=(0,))), ("kill", Kill(nodes=(0,)))])
def test_a_node_goes_on_if_its_fault_was_not_confirmed(order: str, fault) -> None:
    def script(run):
        run.hosts.unconfirmed = {order}
        run.inject("f", fault)
        yield

    run = play(script)
    assert run.told == [("+f", {}, f"{order} is not confirmed")] and not run.broke
    assert run.hosts.state == {0: "up"} and not run.faults.states.is_dead(0)


def test_a_wipe_that_failed_may_have_taken_a_disk_so_the_run_ends() -> None:
    def script(run):
        run.hosts.unconfirmed = {"wipe"}
        run.inject("k", Kill(nodes=(0, 1), disk="wipe"))
        yield

    (broke,) = play(script).broke
    assert "a disk may be lost" in broke


@pytest.mark.parametrize(
    "fault", [Skew(nodes=(0, 1), offset_ms=900.0), Byzantine(nodes=(0, 1), strategy="silent")], ids=["skew", "lies"]
)
def test_what_reached_only_some_nodes_is_taken_back_from_these(fault) -> None:
    def script(run):
        run.deaf = {1}
        run.inject("f", fault)
        yield

    run = play(script)
    assert run.told[0][2] and not run.broke
    assert not run.lying and run.clocks.get(0, 0) == 0


def test_what_cannot_be_undone_ends_the_run() -> None:
    def script(run):
        run.inject("p", Pause(nodes=(0,)))
        yield
        run.hosts.broken = {"resume"}
        run.lift("p", Pause(nodes=(0,)))
        yield

    run = play(script)
    assert len(run.broke) == 1 and "could not be lifted" in run.broke[0]


def test_a_mistake_of_the_harness_ends_the_run() -> None:
    def script(run):
        run.inject("p", Pause(nodes=(0,)))
        yield
        run.hosts.paused = None
        run.lift("p", Pause(nodes=(0,)))
        yield

    assert play(script).broke == ["p: TypeError: 'NoneType' object is not callable"]


def test_a_clock_that_went_with_its_node_needs_no_undoing() -> None:
    skew = Skew(nodes=(0, 1), offset_ms=900.0)

    def script(run):
        run.inject("s", skew)
        yield
        run.deaf, run.hosts.crashed = {0}, {0}
        run.lift("s", skew)
        yield

    run = play(script)
    assert not run.broke and run.told[1][2] is None and run.clocks[1] == 0
    assert (run.told[1][1]["bit"], run.told[1][1]["of"]) == (2, 2)


@pytest.mark.parametrize("ended", [True, False])
def test_a_liar_that_ended_by_itself_cannot_be_told_to_stop(ended: bool) -> None:
    lies = Byzantine(nodes=(0, 1), strategy="silent")

    def script(run):
        run.inject("b", lies)
        yield
        run.deaf, run.hosts.crashed = {0}, {0} if ended else set()
        run.lift("b", lies)
        yield

    run = play(script)
    if ended:
        assert not run.broke and run.told[1] == ("-b", {"bites": 5, "node0": 0, "node1": 5}, None)
    else:
        assert len(run.broke) == 1 and "could not be lifted" in run.broke[0], "it may be lying still"


def test_a_node_that_ends_while_it_is_restarted_is_not_the_harness_s_failure() -> None:
    def script(run):
        run.inject("k", Kill(nodes=(0,)))
        yield
        run.hosts.crashes_at_restart = {0}
        run.lift("k", Kill(nodes=(0,)))
        yield

    run = play(script)
    assert not run.broke and run.told[1][2] is None and run.told[1][1]["bit"] == 1
    assert not run.faults.states.is_dead(0), "it is not the fault that keeps it down"


def test_a_strobe_that_no_clock_shows_did_not_bite() -> None:
    strobe = Skew(nodes=(0,), mode="strobe", offset_ms=900.0, period_ms=5.0)

    def script(run):
        run.stuck_clocks = True
        run.inject("s", strobe)
        yield 0.1
        run.lift("s", strobe)
        yield

    (evidence,) = [evidence for name, evidence, _ in play(script).told if name == "-s"]
    assert evidence["bites"] == evidence["bit"] == 0 and evidence["of"] == 1


def test_a_node_stays_paused_while_any_fault_holds_it() -> None:
    def script(run):
        run.inject("a", Pause(nodes=(0, 1)))
        run.inject("b", Pause(nodes=(1,)))
        yield
        run.lift("a", Pause(nodes=(0, 1)))
        yield
        assert run.hosts.state == {0: "up", 1: "paused"}
        run.lift("b", Pause(nodes=(1,)))
        yield

    run = play(script)
    assert run.hosts.state == {0: "up", 1: "up"}
    assert run.hosts.log.count("pause 1") == 1 and run.hosts.log.count("resume 1") == 1


def test_a_node_killed_while_paused_comes_back_when_both_are_over() -> None:
    def script(run):
        run.inject("p", Pause(nodes=(0,)))
        yield
        run.inject("k", Kill(nodes=(0,)))
        yield
        run.lift("k", Kill(nodes=(0,)))
        yield
        assert run.hosts.state == {0: "dead"}
        run.lift("p", Pause(nodes=(0,)))
        yield

    run = play(script)
    assert run.hosts.log == ["pause 0", "last words 0", "kill 0", "restart 0"]


def test_a_node_that_is_dead_already_can_lose_its_disk() -> None:
    keep, wipe = Kill(nodes=(0,)), Kill(nodes=(0,), disk="wipe")

    def script(run):
        for fault in (keep, wipe, wipe):
            run.inject(fault.disk, fault)
            yield
        run.lift("wipe", wipe)
        run.lift("keep", keep)
        yield

    assert play(script).hosts.log == ["last words 0", "kill 0", "wipe 0", "restart 0"]


def test_a_lift_waits_for_what_is_still_being_put_in_force() -> None:
    def script(run):
        run.inject("p", Pause(nodes=(0,)))
        run.lift("p", Pause(nodes=(0,)))
        yield

    run = play(script)
    assert run.hosts.log == ["pause 0", "resume 0"]
    assert [name for name, _, _ in run.told] == ["+p", "-p"]


def test_what_could_not_be_done_is_said_and_never_counts() -> None:
    def script(run):
        run.hosts.broken = {"pause"}
        run.inject("p", Pause(nodes=(0,)))
        yield
        run.lift("p", Pause(nodes=(0,)))
        yield

    run = play(script)
    assert run.told[0] == ("+p", {}, "pause does not work")
    assert run.told[1][1] == {} and "never in force" in str(run.told[1][2])


def test_a_pause_that_did_not_last_did_not_bite() -> None:
    def script(run):
        run.inject("p", Pause(nodes=(0, 1)))
        yield
        run.hosts.state[1] = "up"  # somebody else resumed it
        run.lift("p", Pause(nodes=(0, 1)))
        yield

    assert play(script).told[1][1]["bites"] == 1


def test_a_node_that_answers_while_it_is_paused_is_not() -> None:
    def script(run):
        run.inject("p", Pause(nodes=(0, 1)))
        yield
        run.restless = {1}
        run.lift("p", Pause(nodes=(0, 1)))
        yield

    assert play(script).told[1][1]["bites"] == 1


def test_a_node_that_ended_by_itself_stays_down() -> None:
    def script(run):
        run.hosts.crashed = {0}
        run.inject("k", Kill(nodes=(0,)))
        yield
        run.lift("k", Kill(nodes=(0,)))
        yield

    run = play(script)
    assert run.hosts.log == [] and run.told[1][1]["bites"] == 0


def test_skews_add_up_survive_a_restart_and_a_step_stays() -> None:
    offset, step = Skew(nodes=(0,), offset_ms=500.0), Skew(nodes=(0,), mode="step", offset_ms=-2000.0)

    def script(run):
        run.inject("o", offset)
        run.inject("s", step)
        yield
        assert run.clocks == {0: -1_500_000_000}
        run.inject("k", Kill(nodes=(0,)))
        yield
        run.clocks.clear()  # the process is gone, and what it was told with it
        run.lift("k", Kill(nodes=(0,)))
        yield
        assert run.clocks == {0: -1_500_000_000}
        run.lift("o", offset)
        run.lift("s", step)
        yield

    run = play(script)
    assert run.clocks == {0: -2_000_000_000}
    assert {name: evidence["bites"] for name, evidence, _ in run.told if name in ("-o", "-s")} == {"-o": 1, "-s": 1}


def test_a_skew_that_begins_or_ends_while_its_node_is_paused_counts_from_then_on() -> None:
    skew, pause = Skew(nodes=(0,), offset_ms=500.0), Pause(nodes=(0,))

    def script(run):
        run.inject("p", pause)
        yield
        run.inject("s", skew)
        yield
        assert run.clocks == {}
        run.lift("p", pause)
        yield
        assert run.clocks == {0: 500_000_000}
        run.inject("p", pause)
        yield
        run.lift("s", skew)
        yield
        run.lift("p", pause)
        yield

    assert play(script).clocks == {0: 0}


def test_a_strobe_flips_until_it_is_lifted_and_leaves_the_clock_right() -> None:
    strobe = Skew(nodes=(0,), mode="strobe", offset_ms=900.0, period_ms=5.0)

    def script(run):
        run.inject("s", strobe)
        yield 2
        run.lift("s", strobe)
        yield 0.05
        assert run.clocks == {0: 0}

    (evidence,) = [evidence for name, evidence, _ in play(script).told if name == "-s"]
    assert evidence["bites"] >= 5


@pytest.mark.parametrize("slow_s", [(0.0, 0.0), (0.2, 0.0), (0.0, 0.2)])
def test_a_clock_that_nobody_set_did_not_bite(slow_s: tuple[float, float]) -> None:
    def script(run):
        run.inject("o", Skew(nodes=(0,), offset_ms=500.0))
        yield
        run.clocks[0], run.slow_s = 0, slow_s
        run.lift("o", Skew(nodes=(0,), offset_ms=500.0))
        yield

    assert play(script).told[1][1]["bites"] == 0


@pytest.mark.parametrize(
    ("offset_ms", "slow_s", "bites"),
    [(500.0, (0.2, 0.2), 1), (-500.0, (0.2, 0.2), 1), (100.0, (0.0, 0.4), 0)],
    ids=["ahead", "behind", "by less than the answer took"],
)
def test_a_clock_that_was_read_late_shows_all_the_same_that_it_is_off(
    offset_ms: float, slow_s: tuple[float, float], bites: int
) -> None:
    """Who waits for a processor answers late; what could be the time of the answer is no skew."""
    offset = Skew(nodes=(0,), offset_ms=offset_ms)

    def script(run):
        run.inject("o", offset)
        yield
        run.slow_s = slow_s
        run.lift("o", offset)
        yield

    assert play(script).told[1][1]["bites"] == bites


@pytest.mark.parametrize("problem", ["inject", "lift"])
def test_a_clock_that_cannot_be_set_is_said(problem: str) -> None:
    def script(run):
        run.deaf = {0} if problem == "inject" else set()
        run.inject("o", Skew(nodes=(0,), offset_ms=500.0))
        yield
        run.deaf = {0}
        run.lift("o", Skew(nodes=(0,), offset_ms=500.0))
        yield

    told = play(script).told
    assert told[0 if problem == "inject" else 1][2]


NODE_FAULTS = {
    "kill": Kill(nodes=(0,)),
    "wipe": Kill(nodes=(0,), disk="wipe"),
    "pause": Pause(nodes=(0,)),
    "skew": Skew(nodes=(0,), offset_ms=60_000.0),
    "step": Skew(nodes=(0,), mode="step", offset_ms=60_000.0),
    "strobe": Skew(nodes=(0,), mode="strobe", offset_ms=60_000.0, period_ms=600_000.0),
}


def in_order(steps: str, *, reads_clock_file: bool = True) -> Run:
    def script(run):
        run.reads_clock_file = reads_clock_file
        for step in steps.split():
            (run.inject if step[0] == "+" else run.lift)(step[1:], NODE_FAULTS[step[1:]])
            yield

    return play(script)


@pytest.mark.parametrize("reads_clock_file", [True, False])
@pytest.mark.parametrize(
    ("steps", "boot_minutes"),
    [
        ("+skew +kill -kill -skew", [1]),
        ("+wipe +skew -wipe -skew", [1]),
        ("+kill +strobe -kill -strobe", [1]),
        ("+step -step +skew +kill -kill -skew", [2]),
        ("+kill +step -step -kill", [1]),
        ("+skew +kill +pause -kill -pause -skew", [1]),
        ("+skew +kill -kill +wipe -skew -wipe", [1, 0]),
        ("+skew +kill -skew -kill", [0]),
        ("+skew +pause -skew -pause", []),
        ("+pause +skew -pause -skew", []),
    ],
)
def test_a_node_starts_with_the_skews_in_force_or_their_loss_is_reported(steps, boot_minutes, reads_clock_file):
    run = in_order(steps, reads_clock_file=reads_clock_file)
    lifts = [evidence for name, evidence, _ in run.told if name[0] == "-"]
    assert any("fault_lost" in evidence for evidence in lifts) == (any(boot_minutes) and not reads_clock_file)
    if reads_clock_file:
        assert run.boot_clocks == [minutes * 60 * 10**9 for minutes in boot_minutes]
        assert all(evidence["bites"] == evidence["bit"] == 1 for evidence in lifts)


@pytest.mark.parametrize("inner", ["skew", "strobe", "pause"])
def test_a_fault_that_begins_and_ends_on_a_dead_node_has_no_effect(inner):
    assert in_order(f"+kill +{inner} -{inner} -kill").told[2][1]["bites"] == 0


def test_a_strategy_begins_and_ends_when_its_paused_node_continues():
    strategy, pause = Byzantine(nodes=(0,), strategy="silent"), Pause(nodes=(0,))

    def script(run):
        for change in (run.inject, run.lift):
            run.inject("p", pause)
            yield
            change("b", strategy)
            run.lift("p", pause)
            yield

    run = play(script)
    assert ("-b", {"bites": 5, "node0": 5}, None) in run.told and not run.broke
