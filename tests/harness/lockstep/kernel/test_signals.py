import subprocess
import sys
from pathlib import Path

import pytest

from tests.harness.lockstep.kernel.supervised import needs_virtual_time, output_of, python

pytestmark = needs_virtual_time

HANDLERS = """
        import _signal as signal, _thread, ctypes
        libc = ctypes.CDLL(None, use_errno=True)
        for number in (signal.SIGUSR1, signal.SIGALRM, signal.SIGCHLD):
            signal.signal(number, lambda *_: None)
        def after(seconds, call, *arguments):
            _thread.start_new_thread(lambda: (time.sleep(seconds), call(*arguments)), ())
        def child_that_ends_after(seconds):
            if os.fork() == 0:
                time.sleep(seconds)
                os._exit(0)
"""


@pytest.mark.parametrize(
    "send",
    [
        "signal.alarm(10)",
        "signal.setitimer(signal.ITIMER_REAL, 10)",
        "after(10, os.kill, os.getpid(), signal.SIGUSR1)",
        "after(10, signal.pthread_kill, _thread.get_ident(), signal.SIGUSR1)",
        "child_that_ends_after(10)",
    ],
)
def test_a_signal_ends_each_kind_of_wait(send):
    source = f"""
        {send}
        print(libc.usleep(100_000_000), round(elapsed()))
        {send}
        print(libc.pause(), round(elapsed()))
        {send}
        print(libc.read(0, bytes(1), 1), round(elapsed()))
        {send}
        print(libc.poll(None, 0, -1), round(elapsed()))
        signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())
        {send}
        print(libc.sigsuspend(bytes(128)), round(elapsed()))
        {send}
        print(signal.sigwait(signal.valid_signals()) > 0, round(elapsed()))
    """
    assert output_of(python(HANDLERS + source)) == ["-1 10", "-1 20", "-1 30", "-1 40", "-1 50", "True 60"]


def test_a_call_restarts_if_the_handler_asks_and_a_sleep_tells_its_rest():
    source = """
        reader, writer = os.pipe()
        signal.siginterrupt(signal.SIGALRM, False)
        signal.alarm(10)
        after(20, os.write, writer, b"x")
        print(libc.read(reader, ctypes.create_string_buffer(1), 1), round(elapsed()))
        signal.setitimer(signal.ITIMER_REAL, 9.5)
        print(libc.sleep(100))
    """
    assert output_of(python(HANDLERS + source)) == ["1 20", "90"]


def test_only_one_thread_is_interrupted_and_only_by_a_signal_that_it_takes():
    source = """
        results = []
        def wait():
            results.append((libc.usleep(100_000_000), round(elapsed())))
        for _ in range(3):
            after(0, wait)
        signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGALRM])
        signal.alarm(10)
        after(20, os.kill, os.getpid(), signal.SIGWINCH)
        wait()
        time.sleep(1)
        print(sorted(results))
    """
    assert output_of(python(HANDLERS + source)) == ["[(-1, 10), (0, 100), (0, 100), (0, 100)]"]


def test_a_timer_of_processor_time_keeps_its_setting_and_does_not_count_a_wait():
    source = """
        print(signal.setitimer(signal.ITIMER_PROF, 30, 5), signal.getitimer(signal.ITIMER_VIRTUAL))
        time.sleep(100)
        if os.fork() == 0:
            print(signal.getitimer(signal.ITIMER_PROF), flush=True)
            os._exit(0)
        os.wait()
        print(signal.setitimer(signal.ITIMER_PROF, 0), libc.setitimer(3, bytes(32), None))
    """
    assert output_of(python(HANDLERS + source)) == ["(0.0, 0.0) (0.0, 0.0)", "(0.0, 0.0)", "(30.0, 5.0) -1"]


def test_a_program_kills_its_own_children_and_sees_no_other_process():
    script = "sleep 100 & sleep 1; kill $!; wait $! 2>/dev/null; echo $?; kill -0 $PPID 2>/dev/null || echo alone"
    assert output_of(["sh", "-c", script]) == ["143", "alone"]


def test_signals_and_the_ends_of_processes_act_as_on_linux():
    command = [sys.executable, "-I", "-S", str(Path(__file__).with_name("signal_scenes.py"))]
    real = subprocess.run(command, capture_output=True, text=True, check=True, timeout=60).stdout.splitlines()
    assert not [line for line in real if "Error" in line]
    for seed in range(2):
        assert output_of(command, seed=seed) == real
