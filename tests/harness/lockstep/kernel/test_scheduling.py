"""Stalls of threads, the rests of an idle loop, and SIGTERM."""

import shutil
import subprocess

import pytest

from harness.plan.scheduling import STALL_SHARES, Scheduling, drawn_scheduling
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
        supervised.program.set_scheduling(Scheduling(rests_idle_loops=True))
        supervised.run()
    assert supervised.program.held_calls in calls


@pytest.mark.parametrize("sleeps", [True, False])
def test_input_ends_the_rest(sleeps):
    times = [0.5 + 0.103 * number for number in range(10)]
    with Supervised(python(POLLING.format(polls=True, sleeps=sleeps))) as supervised:
        supervised.program.set_scheduling(Scheduling(rests_idle_loops=True))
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
            supervised.program.set_scheduling(Scheduling(rests_idle_loops=rests))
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
