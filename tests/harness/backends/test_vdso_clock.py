"""Clock skew through the vDSO, as the skewed programs see it."""

import os
import signal
import subprocess
import sys
import time
from contextlib import closing, contextmanager

import pytest

from harness.backends import vdso
from harness.backends.local import vdso_clock
from harness.backends.local.halting import while_halted
from harness.backends.local.processes import state_of
from harness.backends.local.vdso_clock import VdsoClock, clock_patch, descendants, why_no_vdso_clock
from tests.waiting import wait_for

needs_vdso = pytest.mark.skipif(bool(why_no_vdso_clock()), reason=f"vDSO: {why_no_vdso_clock()}")
pytestmark = needs_vdso
SECOND = 10**9
HOUR = 3600 * SECOND

ANSWERS = """
import ctypes, os, sys, threading, time
libc = ctypes.CDLL(None)
libc.time.restype = ctypes.c_long
def gettimeofday():
    pair = (ctypes.c_long * 2)()
    assert libc.gettimeofday(pair, None) == 0 and 0 <= pair[1] < 10**6
    return pair[0] * 10**9 + pair[1] * 1000
def seconds():
    stored = ctypes.c_long()
    assert libc.time(ctypes.byref(stored)) == stored.value <= libc.time(None)
    return stored.value * 10**9
def fork():
    if os.fork():
        os.wait()
    return 0
def exec():
    os.execv(sys.executable, sys.orig_argv)
def spin():
    # Without the GIL, these threads are inside the C library or the vDSO for much of their time.
    def read_for_ever():
        while True: libc.time(None)
    for _ in range(3): threading.Thread(target=read_for_ever, daemon=True).start()
    return 0
print(0, flush=True)
while line := sys.stdin.readline():
    print(eval(line), flush=True)
"""


@contextmanager
def a_program():
    """Yield a program's id, and a function that lets it evaluate an expression."""
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen([sys.executable, "-ISc", ANSWERS], text=True, start_new_session=True, **pipes) as child:

        def ask(expression):
            print(expression, file=child.stdin, flush=True)
            return int(child.stdout.readline())

        try:
            child.stdout.readline()
            yield child.pid, ask
        finally:
            os.killpg(child.pid, signal.SIGKILL)


def clock_of(pid):
    return closing(VdsoClock(lambda: [pid, *descendants(pid)]))


def shows(ask, offset_ns, expression="time.time_ns()", *, step_ns=0, true_clock=time.time_ns):
    before = true_clock()
    return before - step_ns <= ask(expression) - offset_ns <= true_clock()


def test_each_wall_clock_moves_and_no_other_clock_or_process():
    with a_program() as (pid, ask), a_program() as (_, ask_stranger), clock_of(pid) as clock:
        for offset_ns in (HOUR + 999_999_999, -HOUR - 500_000_001, 0):
            clock.set(offset_ns)
            assert clock.offset_shown() == offset_ns
            assert shows(ask, offset_ns)
            assert shows(ask, offset_ns, "gettimeofday()", step_ns=1000)
            assert shows(ask, offset_ns, "seconds()", step_ns=SECOND + SECOND // 10)  # it may be the coarse clock
            assert shows(ask, offset_ns, "time.clock_gettime_ns(5)", step_ns=SECOND // 10)  # the coarse clock
            assert shows(ask, 0, "time.monotonic_ns()", true_clock=time.monotonic_ns)
            assert ask("time.process_time_ns()") < HOUR
            assert ask("libc.clock_gettime(99, ctypes.create_string_buffer(16))") == -1
            assert shows(ask_stranger, 0)


def test_a_clock_stops_at_1970():
    with a_program() as (pid, ask), clock_of(pid) as clock:
        clock.set(-time.time_ns() - HOUR)
        assert ask("time.time_ns()") == 0


def test_the_offset_follows_a_fork_and_an_exec():
    with a_program() as (pid, ask), clock_of(pid) as clock:
        clock.set(HOUR)
        ask("fork()")
        assert ask("os.getpid()") != pid and shows(ask, HOUR)
        clock.set(-HOUR)
        assert shows(ask, -HOUR)
        ask("exec()")
        wait_for(lambda: shows(ask, -HOUR))


def test_a_paused_process_gets_the_offset_and_stays_paused():
    with a_program() as (pid, ask), clock_of(pid) as clock:
        os.kill(pid, signal.SIGSTOP)
        wait_for(lambda: state_of(pid) == "T")
        clock.set(HOUR)
        assert clock.offset_shown() == HOUR
        wait_for(lambda: state_of(pid) == "T")
        os.kill(pid, signal.SIGCONT)
        assert shows(ask, HOUR)


def test_all_threads_halt_and_go_on():
    with a_program() as (pid, ask), clock_of(pid) as clock:
        ask("spin()")
        assert while_halted(pid, len) == 4
        clock.set(HOUR)
        assert shows(ask, HOUR) and ask("threading.active_count()") == 4


@pytest.mark.parametrize(("jumps", "more", "is_patched"), [(0, 0, True), (0, 1, False), (1, -1, False), (1, 0, True)])
def test_no_jump_is_written_under_a_thread(monkeypatch, jumps, more, is_patched):
    place, jump = min(clock_patch(0).jumps.items())
    with a_program() as (pid, ask), clock_of(pid) as clock:
        instruction = vdso.address_in(pid) + place + jumps * len(jump) + more
        monkeypatch.setattr(vdso_clock, "while_halted", lambda pid, action: action([instruction]))
        clock.set(HOUR)
        assert clock.offset_shown() == (HOUR if is_patched else None)
        assert shows(ask, HOUR if is_patched else 0)


def test_a_process_with_another_tracer_gives_no_proof():
    with a_program() as (pid, _), clock_of(pid) as clock:
        assert while_halted(pid, lambda _: (clock.set(HOUR), clock.offset_shown(), clock.problem))[1:] == (
            None,
            f"[Errno 1] thread {pid} cannot be traced: Operation not permitted",
        )
        assert clock.offset_shown() == HOUR


def test_a_process_that_has_left_the_list_is_not_touched():
    with a_program() as (pid, ask):
        lists = [[pid]]
        with closing(VdsoClock(lambda: lists.pop() if lists else [])) as clock:
            clock.set(HOUR)
            assert clock.offset_shown() is None and shows(ask, 0)


def test_code_that_does_not_fit_is_refused():
    image = vdso.kernel_image()
    assert clock_patch(0).code_at in image.unused
    with pytest.raises(vdso.Unsupported, match="has room for"):
        vdso.make_patch(image, bytes(len(image.unused) + 1), {})
