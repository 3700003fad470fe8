import pytest

from harness.backends.processors import PROCESSOR
from harness.backends.simulator.host import WALL_START_NS
from harness.backends.simulator.lockstep.kernel.abi import Call
from tests.harness.lockstep.kernel.supervised import SECOND, Supervised, needs_virtual_time, output_of, python

pytestmark = needs_virtual_time

LIBC = """
import ctypes, struct
libc = ctypes.CDLL(None, use_errno=True)
def timespec(seconds):
    return struct.pack("qq", int(seconds), int(seconds % 1 * 1e9))
"""


def test_each_kind_of_wait_takes_its_virtual_time():
    source = """
        import _thread, select, _signal, _socket
        lock = _thread.allocate_lock()
        lock.acquire()
        never, _ = os.pipe()
        poll, epoll = select.poll(), select.epoll()
        poll.register(never, select.POLLIN)
        epoll.register(never, select.EPOLLIN)
        print(time.sleep(100), elapsed())
        print(lock.acquire(timeout=100), elapsed())
        print(select.select([never], [], [], 100), elapsed())
        print(poll.poll(100_000), elapsed())
        print(epoll.poll(100), elapsed())
        print(_signal.sigtimedwait([_signal.SIGUSR1], 100), elapsed())
        near, far = _socket.socketpair()
        near.setsockopt(_socket.SOL_SOCKET, _socket.SO_RCVTIMEO, (100).to_bytes(16, "little"))
        try:
            near.recv(1)
        except BlockingIOError:
            print("nothing", elapsed())
    """
    assert output_of(python(source)) == [
        "None 100.0",
        "False 200.0",
        "([], [], []) 300.0",
        "[] 400.0",
        "[] 500.0",
        "None 600.0",
        "nothing 700.0",
    ]


def test_all_ways_to_read_the_wall_clock_agree():
    seconds = f"libc.syscall({Call.TIME}, None)" if "time" in PROCESSOR.calls else "libc.time(buffer)"
    source = f"""
time.sleep(5)
buffer = ctypes.create_string_buffer(16)
def seconds_after(result):
    return struct.unpack("qq", buffer.raw)[0]
print(int(time.time()), libc.time(None), seconds_after(libc.gettimeofday(buffer, None)))
print(seconds_after(libc.syscall({Call.CLOCK_GETTIME}, 0, buffer)), {seconds})
print(seconds_after(libc.syscall({Call.GETTIMEOFDAY}, buffer, None)))
"""
    assert " ".join(output_of(python(LIBC + source))).split() == [str(WALL_START_NS // SECOND + 5)] * 6


@pytest.mark.parametrize(
    ("wait", "ends_at"),
    [
        ("time.sleep(100)", 100),
        ("libc.clock_nanosleep(time.CLOCK_REALTIME, 0, timespec(100), None)", 100),
        ("libc.clock_nanosleep(time.CLOCK_REALTIME, 1, timespec(time.time() + 100), None)", 70),
        ("libc.sem_timedwait(semaphore, timespec(time.time() + 100))", 70),
        ("libc.sem_clockwait(semaphore, time.CLOCK_MONOTONIC, timespec(time.monotonic() + 100))", 100),
    ],
)
def test_skew_moves_only_the_wall_clock_and_the_waits_for_it(wait, ends_at):
    source = f"""
semaphore = ctypes.create_string_buffer(32)
libc.sem_init(semaphore, 0, 0)
wall_start = time.time()
{wait}
print(round(elapsed()), round(time.time() - wall_start))
"""
    with Supervised(python(LIBC + source)) as supervised:
        supervised.at(10, supervised.program.set_wall_offset, 30 * SECOND)
        assert supervised.run() == [f"{ends_at} {ends_at + 30}"]


def test_a_timerfd_counts_its_expirations_also_among_many_closed_ones():
    source = """
import select
timer = libc.timerfd_create(time.CLOCK_MONOTONIC, 0)
libc.timerfd_settime(timer, 0, timespec(2) + timespec(10), None)
for _ in range(40):
    os.close(libc.timerfd_create(time.CLOCK_MONOTONIC, 0))
print(os.eventfd_read(timer), elapsed())
time.sleep(7)
print(os.eventfd_read(timer), elapsed())
time.sleep(2)
libc.timerfd_settime(timer, 0, timespec(0) + timespec(0), None)
print(select.select([timer], [], [], 50)[0])
"""
    assert output_of(python(LIBC + source)) == ["1 10.0", "3 17.0", "[]"]


def test_a_paused_program_does_nothing_while_its_clock_goes_on():
    with Supervised(python("time.sleep(2); print(round(elapsed())); print(input())")) as supervised:
        supervised.at(1, supervised.program.pause)
        supervised.at(3, supervised.give, b"hello\n")
        supervised.at(9, supervised.program.resume)
        assert supervised.run(8) == []
        assert supervised.run() == ["9", "hello"]


@pytest.mark.parametrize("call", ["select.select([], [], [], 0)", "os.sched_yield()"])
def test_a_loop_of_calls_that_never_wait_lets_time_pass(call):
    source = f"""
        import _thread, select
        done = []
        _thread.start_new_thread(lambda: done.append(time.sleep(0.2)), ())
        while not done:
            {call}
        print("done")
    """
    with Supervised(python(source)) as supervised:
        assert supervised.run(1) == ["done"]
        assert supervised.program.held_calls < 10_000


def test_a_thread_that_spins_and_reads_the_clock_lets_the_others_run():
    source = """
        import _thread
        done = []
        _thread.start_new_thread(lambda: done.append(time.sleep(0.1)), ())
        while not done:
            time.time()
        print(elapsed())
    """
    assert output_of(python(source)) == ["0.1"]


@pytest.mark.parametrize(("events", "timeout_ms", "is_held"), [(128, 0, False), (128, 1, True), (64, 0, True)])
def test_only_the_poll_of_go_that_cannot_block_is_not_held(events, timeout_ms, is_held):
    source = f"libc.syscall({Call.EPOLL_PWAIT}, libc.epoll_create1(0), bytes(2000), {events}, {timeout_ms}, None, None)"
    held = []

    def note(tree, thread):
        held.append(thread.number)
        return 0

    output_of(python(LIBC + source), calls={Call.EPOLL_PWAIT: note})
    assert bool(held) == is_held


def test_output_never_comes_before_the_time_that_the_program_has_read():
    with Supervised(python("while elapsed() < 0.1: pass\nprint('late', end=''); input()")) as supervised:
        supervised.run()
        [(time, _)] = supervised.pieces
    assert time >= 0.05 * SECOND
