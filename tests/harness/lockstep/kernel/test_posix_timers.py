"""POSIX timers give the same results as on Linux, but in virtual time."""

import subprocess

import pytest

from tests.harness.lockstep.kernel.supervised import needs_virtual_time, output_of, python

pytestmark = needs_virtual_time

TIMERS = """
        import _signal as signal, ctypes, struct
        libc = ctypes.CDLL(None, use_errno=True)
        signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGALRM, signal.SIGRTMIN])
        def create(clock=time.CLOCK_MONOTONIC, event=None):
            timer = ctypes.c_void_p()
            assert libc.timer_create(clock, event and struct.pack("Qii48x", *event), ctypes.byref(timer)) == 0
            return timer
        def arm(timer, seconds, interval=0, flags=0):
            times = [part for value in (interval, seconds) for part in divmod(int(value * 1e9), 10**9)]
            return libc.timer_settime(timer, flags, struct.pack("4q", *times), None)
        def rest(timer):
            setting = ctypes.create_string_buffer(32)
            libc.timer_gettime(timer, setting)
            return struct.unpack("4q", setting)[2]
        def take(number):
            information = ctypes.create_string_buffer(128)
            libc.sigwaitinfo(struct.pack("Q120x", 1 << number - 1), information)
            return struct.unpack_from("i4xi12xQ", information)
"""
AS_ON_LINUX = {
    "the signal has its code and its value": """
        arm(create(event=(77, signal.SIGRTMIN, 0)), 0.01)
        print(take(signal.SIGRTMIN))
    """,
    "one signal is pending, however often the timer expires": """
        timer = create(event=(0, signal.SIGRTMIN, 0))
        arm(timer, 0.01, interval=0.01)
        time.sleep(0.1)
        take(signal.SIGRTMIN)
        print(libc.timer_getoverrun(timer) > 3)
        arm(timer, 0)
        print(sum(signal.sigtimedwait([signal.SIGRTMIN], 0) is not None for _ in range(9)) < 9)
    """,
    "a stopped, a deleted and a silent timer send nothing": """
        stopped, deleted, silent = create(), create(), create(event=(0, 0, 1))
        arm(stopped, 50.5), arm(deleted, 50.5), arm(silent, 0.01)
        print(rest(stopped) > 0, arm(stopped, 0), rest(stopped), libc.timer_delete(deleted))
        time.sleep(0.05)
        print(signal.sigpending(), arm(deleted, 1), ctypes.get_errno())
    """,
    "a timer of CPU time does not count a wait": """
        timer = create(time.CLOCK_PROCESS_CPUTIME_ID)
        print(arm(timer, 50.5), rest(timer), arm(timer, 0.1))
        time.sleep(0.2)
        print(signal.sigpending(), arm(timer, 0), rest(timer))
    """,
    "neither a child nor the next program has the timer": """
        timer = create()
        arm(timer, 0.5)
        if os.fork() == 0:
            os._exit(-arm(timer, 1))
        print(os.wait()[1])
        signal.pthread_sigmask(signal.SIG_SETMASK, [])
        os.execvp("sh", ["sh", "-c", "sleep 0.7; echo alive"])
    """,
}


@pytest.mark.parametrize("source", AS_ON_LINUX.values(), ids=AS_ON_LINUX)
def test_a_timer_behaves_as_on_linux(source):
    command = python(TIMERS + source)
    on_linux = subprocess.run(command, capture_output=True, text=True, timeout=60, check=True).stdout.splitlines()
    assert output_of(command) == on_linux


def test_a_timer_expires_in_virtual_time():
    source = """
        arm(create(), 100, interval=50)
        print([(take(signal.SIGALRM)[0], round(elapsed())) for _ in range(2)])
        arm(create(time.CLOCK_REALTIME, (0, signal.SIGRTMIN, 0)), time.time() + 20, flags=1)
        take(signal.SIGRTMIN)
        print(round(elapsed()))
    """
    assert output_of(python(TIMERS + source)) == ["[(14, 100), (14, 150)]", "170"]


def test_the_command_timeout_ends_its_child():
    assert output_of(["sh", "-c", "timeout 500 sleep 900; echo $?"]) == ["124"]
