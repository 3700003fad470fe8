"""From the load on, Go's runtime makes fewer held calls, and still does each of its jobs in time."""

import shutil
import subprocess
from typing import NamedTuple

import pytest

from harness.backends.simulator.lockstep.kernel.abi import Call
from harness.backends.simulator.lockstep.kernel.tree import HELD_CALLS
from harness.plan.scheduling import Scheduling
from tests.harness.lockstep.kernel.supervised import Supervised, needs_virtual_time, python

pytestmark = [needs_virtual_time, pytest.mark.skipif(not shutil.which("go"), reason="needs Go")]

SOURCE = """
package main

import (
    "os"
    "runtime"
    "syscall"
    "time"
    "unsafe"
)

// Each case returns the longest time that something took.
var cases = map[string]func() time.Duration{
    "timers": func() time.Duration {
        return longest(100, func() { time.Sleep(5500 * time.Microsecond) })
    },
    "blocked calls": func() time.Duration { // each keeps the only processor, until the monitor takes it
        return longest(50, func() {
            go syscall.Nanosleep(&syscall.Timespec{Nsec: 30e6}, nil)
            time.Sleep(4 * time.Millisecond)
        })
    },
    "a busy goroutine": func() time.Duration {
        go func() {
            for {
                time.Now()
            }
        }()
        return longest(5, func() { time.Sleep(time.Millisecond) })
    },
    "a late stop of the world": func() time.Duration {
        runtime.GOMAXPROCS(2)
        go func() { // it blocks all signals, and the runtime does not know that it sleeps
            runtime.LockOSThread()
            all, nap := ^uint64(0), syscall.Timespec{Nsec: 50e6}
            syscall.RawSyscall6(syscall.SYS_RT_SIGPROCMASK, 0, uintptr(unsafe.Pointer(&all)), 0, 8, 0, 0)
            syscall.RawSyscall(syscall.SYS_NANOSLEEP, uintptr(unsafe.Pointer(&nap)), 0, 0)
        }()
        time.Sleep(time.Millisecond)
        var statistics runtime.MemStats
        return longest(1, func() { runtime.ReadMemStats(&statistics) })
    },
}

func longest(rounds int, action func()) (result time.Duration) {
    for i := 0; i < rounds; i++ {
        start := time.Now()
        action()
        if took := time.Since(start); took > result {
            result = took
        }
    }
    return result
}

func main() {
    println(cases[os.Args[1]]().Microseconds())
}
"""


class Measured(NamedTuple):
    longest_us: int
    calls: int


@pytest.fixture(scope="module")
def program(tmp_path_factory):
    directory = tmp_path_factory.mktemp("go")
    (directory / "waits.go").write_text(SOURCE)
    subprocess.run(["go", "build", "waits.go"], cwd=directory, check=True)
    return str(directory / "waits")


def without_and_with(command, counted):
    results = []
    for merges in (False, True):
        before = HELD_CALLS[counted]
        with Supervised(command) as supervised:
            if merges:
                supervised.program.set_scheduling(Scheduling())
            (line,) = supervised.run()
        results.append(Measured(int(line), HELD_CALLS[counted] - before))
    return results


def test_a_timer_takes_one_wait_and_fires_no_later(program):
    plain, merged = without_and_with([program, "timers"], Call.EPOLL_PWAIT)
    assert merged.calls < plain.calls * 0.6
    assert 5500 <= merged.longest_us <= plain.longest_us


def test_the_monitor_naps_less_and_takes_the_processor_of_a_blocked_call_no_later(program):
    plain, merged = without_and_with([program, "blocked calls"], Call.NANOSLEEP)
    assert merged.calls < plain.calls * 0.8
    assert merged.longest_us <= plain.longest_us


def test_the_monitor_still_preempts(program):
    plain, merged = without_and_with([program, "a busy goroutine"], Call.NANOSLEEP)
    assert merged.longest_us <= plain.longest_us + 10_000


def test_the_world_stops_as_soon_with_fewer_requests(program):
    plain, merged = without_and_with([program, "a late stop of the world"], Call.FUTEX)
    assert merged.calls < plain.calls / 3
    assert merged.longest_us == pytest.approx(plain.longest_us, abs=500)
    assert merged.longest_us > 40_000


EPOLL_AS_IN_GO = """
    import ctypes, select
    epoll, events = select.epoll(), ctypes.create_string_buffer(12 * 128)
    epoll_pwait = ctypes.CDLL(None).epoll_pwait
    before = time.monotonic_ns()
    epoll_pwait(epoll.fileno(), events, 128, 5, None)
    print((time.monotonic_ns() - before) // 1000)
"""


def test_the_timeout_of_another_language_stays():
    plain, merged = without_and_with(python(EPOLL_AS_IN_GO), Call.EPOLL_PWAIT)
    assert merged == plain
