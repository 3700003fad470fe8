"""Stalls of threads, the rests of an idle loop, and SIGTERM."""

import shutil
import subprocess

import pytest

from harness.backends.simulator.lockstep.environment import environment_for
from harness.backends.simulator.lockstep.kernel import go_code, stuck
from harness.backends.simulator.lockstep.kernel.spins.parking import Parking
from harness.plan.bundled import bundled
from harness.plan.scheduling import CLOCK_STALL_SHARES, STALL_SHARES, Scheduling, drawn_scheduling
from tests.harness.lockstep.kernel.supervised import SECOND, Supervised, needs_virtual_time, python

pytestmark = needs_virtual_time

COUNTER = """
    import _thread
    total, lock, nothing = 0, _thread.allocate_lock(), os.open(os.devnull, os.O_WRONLY)
    def increment():
        global total
        before = total
        os.write(nothing, b"a line of the log")
        total = before + 1
    def client(delay):
        for step in range(1, 101):
            time.sleep(max(0, start + 1 + step * 0.1 + delay - time.monotonic()))
            if {locked}:
                with lock:
                    increment()
            else:
                increment()
    for delay in (0, 0.0005):
        _thread.start_new_thread(client, (delay,))
    time.sleep(20)
    print(total)
"""


def run(source, scheduling, *, seed=0):
    with Supervised(python(source), seed=seed) as supervised:
        supervised.program.set_scheduling(scheduling)
        return supervised.run()


def test_only_a_stall_shows_a_lost_update_across_a_write():
    racy, stalls = COUNTER.format(locked=False), Scheduling(stall_share=0.1)
    assert run(racy, Scheduling()) == ["200"]
    assert int(run(racy, stalls)[0]) < 200
    assert run(racy, stalls) == run(racy, stalls)
    assert run(COUNTER.format(locked=True), stalls) == ["200"]


def test_a_signal_during_a_stall_ends_the_next_wait():
    source = """
        import _signal
        def interrupt(*_):
            raise InterruptedError
        _signal.signal(_signal.SIGALRM, interrupt)
        for _ in range(50):
            try:
                _signal.setitimer(0, 0.0001)
                time.sleep(100)
            except InterruptedError:
                pass
        print(elapsed() < 100)
    """
    assert run(source, Scheduling(stall_share=0.5)) == ["True"]


def test_the_seed_draws_the_stalls_unless_the_campaign_decides():
    def shares(**campaign):
        return {drawn_scheduling(seed, **campaign).stall_share for seed in range(20)}

    assert shares(has_races=False, judges_latency=False) == set(STALL_SHARES)
    assert shares(has_races=True, judges_latency=False) == {max(STALL_SHARES)}
    assert shares(has_races=True, judges_latency=True) == {0}


def test_the_seed_draws_the_stalls_at_the_clock_and_go_gets_processors_for_them():
    drawn = [drawn_scheduling(seed, has_races=False, judges_latency=False) for seed in range(20)]
    assert {scheduling.clock_stall_share for scheduling in drawn} == set(CLOCK_STALL_SHARES)
    for scheduling in drawn:
        assert environment_for(scheduling) == ({"GOMAXPROCS": "004"} if scheduling.clock_stall_share else {})
    assert not any(drawn_scheduling(seed, has_races=True, judges_latency=True).clock_stall_share for seed in range(20))


def test_the_first_runs_of_the_campaigns_have_different_stalls():
    first_runs = [drawn_scheduling(0, name, has_races=False, judges_latency=False) for name in bundled()]
    assert {run.stall_share for run in first_runs} == set(STALL_SHARES)
    assert {run.clock_stall_share for run in first_runs} == set(CLOCK_STALL_SHARES)


@pytest.mark.parametrize(("share", "stalls"), [(0, range(1)), (0.005, range(12, 40)), (0.05, range(200, 300))])
def test_the_share_of_the_readings_that_stall(share, stalls):
    source = """
        readings = [time.monotonic() for _ in range(5000)]
        print(sum(after - before > 0.0001 for before, after in zip(readings, readings[1:])))
    """
    assert int(run(source, Scheduling(clock_stall_share=share))[0]) in stalls


COUNTER_IN_GO = """
package main

import (
    "os"
    "runtime"
    "sync"
    "time"
)

var garbage [4][]byte

func main() {
    var lock sync.Mutex
    var clients sync.WaitGroup
    total, mode := 0, os.Args[1]
    if mode == "processors" {
        println(runtime.GOMAXPROCS(0))
        return
    }
    for client := 0; client < 4; client++ {
        clients.Add(1)
        go func(client int) {
            for step := 0; step < 100; step++ {
                time.Sleep(time.Millisecond)
                if mode == "racy" {
                    before := total
                    time.Now()
                    total = before + 1
                    continue
                }
                lock.Lock()
                before := total
                time.Now()
                total = before + 1
                lock.Unlock()
                for piece := 0; mode == "collecting" && piece < 50; piece++ {
                    garbage[client] = make([]byte, 1000*piece)
                }
            }
            clients.Done()
        }(client)
    }
    clients.Wait()
    runtime.GC()
    println(total)
}
"""


@pytest.fixture(scope="module")
def count_in_go(tmp_path_factory):
    if not shutil.which("go"):
        pytest.skip("needs Go")
    folder = tmp_path_factory.mktemp("go")
    (folder / "counter.go").write_text(COUNTER_IN_GO)
    subprocess.run(["go", "build", "-ldflags=-s", "counter.go"], cwd=folder, check=True)

    def count(mode, seed=0, environment=None, **fields):
        scheduling = Scheduling(**fields)
        command = [str(folder / "counter"), mode]
        with Supervised(command, seed=seed, environment=environment or environment_for(scheduling)) as supervised:
            supervised.program.set_scheduling(scheduling)
            return int(supervised.run()[0])

    return count


def test_only_a_stall_at_the_clock_shows_a_lost_update_without_a_system_call(count_in_go):
    stalls = {"clock_stall_share": 0.05, "go_processors": 4}
    assert count_in_go("racy", stall_share=0.1, go_processors=4) == 400
    assert count_in_go("racy", **stalls) < 400
    assert count_in_go("racy", **stalls) == count_in_go("racy", **stalls)
    assert count_in_go("locked", **stalls) == 400


def test_the_sweeper_of_go_does_not_spin_beside_a_held_thread(count_in_go, monkeypatch):
    def count(seed):
        return count_in_go("collecting", seed, clock_stall_share=0.05, go_processors=4)

    with monkeypatch.context() as patch, pytest.raises(stuck.Stuck, match="has computed"):
        patch.setattr(go_code, "_places_by_file", {})
        patch.setattr(go_code, "_sweepers_patch", lambda code: {0: code[:1]})  # a patch that changes nothing
        patch.setattr(stuck, "COMPUTING_MAX_S", 0.5)
        patch.setattr(Parking, "park_if_spinning", lambda *_: False)  # that would also end the spin, but slowly
        for seed in range(3):
            count(seed)
    assert count(seed) == 400


def test_an_unknown_runtime_of_go_keeps_one_processor_unless_the_user_asks_for_more(count_in_go, monkeypatch):
    assert count_in_go("processors", go_processors=4) == 4
    monkeypatch.setattr(go_code, "_places_by_file", {})
    monkeypatch.setattr(go_code, "_sweepers_patch", lambda code: {})
    assert count_in_go("processors", go_processors=4) == 1
    assert count_in_go("processors", environment={"GOMAXPROCS": "4"}) == 4


POLLING = """
    import select
    while time.monotonic() < start + 2:
        if {polls} and select.select([0], [], [], 0)[0]:
            os.write(1, os.read(0, 100))
        if {sleeps}:
            time.sleep(0.001)
"""


@pytest.mark.parametrize(
    ("polls", "sleeps", "calls"),
    [(True, True, range(500)), (True, False, range(1500)), (False, True, range(1800, 3000))],
)
def test_only_a_loop_that_polls_rests_longer(polls, sleeps, calls):
    with Supervised(python(POLLING.format(polls=polls, sleeps=sleeps))) as supervised:
        supervised.program.set_scheduling(Scheduling())
        supervised.run()
    assert supervised.program.held_calls in calls


@pytest.mark.parametrize("sleeps", [True, False])
def test_input_ends_the_rest(sleeps):
    times = [0.5 + 0.103 * number for number in range(10)]
    with Supervised(python(POLLING.format(polls=True, sleeps=sleeps))) as supervised:
        supervised.program.set_scheduling(Scheduling())
        for seconds in times:
            supervised.at(seconds, supervised.give, b"x")
        supervised.run()
    delays = [answered / SECOND - asked for (answered, _), asked in zip(supervised.pieces, times, strict=True)]
    assert max(delays) < 0.0012


TICKING_IN_GO = """
package main

import (
    "syscall"
    "time"
)

func main() {
    for i := 0; i < 200; i++ {
        time.Sleep(5 * time.Millisecond)
    }
    start := time.Now()
    go syscall.Nanosleep(&syscall.Timespec{Sec: 10}, nil) // keeps the only processor, until the monitor takes it
    time.Sleep(time.Millisecond)
    println(time.Since(start) < 20*time.Millisecond)
}
"""


@pytest.mark.skipif(not shutil.which("go"), reason="needs Go")
def test_the_monitor_of_go_rests_only_while_it_has_no_work(tmp_path):
    (tmp_path / "ticking.go").write_text(TICKING_IN_GO)
    subprocess.run(["go", "build", "ticking.go"], cwd=tmp_path, check=True)
    calls = {}
    for rests in (False, True):
        with Supervised([str(tmp_path / "ticking")]) as supervised:
            if rests:
                supervised.program.set_scheduling(Scheduling())
            assert supervised.run() == ["true"]
        calls[rests] = supervised.program.held_calls
    assert calls[True] < calls[False] * 2 / 3


ENDS_IN_ORDER = """
    import _signal
    _signal.signal(_signal.SIGTERM, lambda *_: (time.sleep(1), print("flushed"), os._exit(0)))
    time.sleep(100)
"""


@pytest.mark.parametrize(
    ("command", "lines", "ending"),
    [
        (python(ENDS_IN_ORDER), ["flushed"], "exit code 0"),
        (["sh", "-c", '"$@"; exit $?', "sh", *python(ENDS_IN_ORDER)], ["flushed"], "exit code 0"),
        (["sleep", "100"], [], "signal SIGTERM"),
    ],
    ids=["a handler", "behind a shell", "no handler"],
)
def test_sigterm_lets_a_program_end_in_order(command, lines, ending):
    with Supervised(command) as supervised:
        supervised.at(1, supervised.program.terminate)
        assert (supervised.run(5), supervised.ending) == (lines, ending)
