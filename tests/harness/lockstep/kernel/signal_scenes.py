"""Prints what a program sees of signals, and of other processes' ends.  Linux and the supervisor must agree.

Each scene runs in a process of its own.  No result depends on how long a real machine takes.
"""

import ctypes
import errno
import fcntl
import mmap
import os
import resource
import select
import signal
import socket
import struct
import tempfile
import threading
import time
import warnings

libc = ctypes.CDLL(None, use_errno=True)
A_WHILE = 0.01
PR_SET_PDEATHSIG, PR_SET_CHILD_SUBREAPER = 1, 36
PRIO_NONE, PRIO_INHERIT = 0, 1
SYS_FUTEX = 98 if os.uname().machine == "aarch64" else 202
SYS_PIDFD_OPEN, P_PIDFD = 434, 3


def mask_of(*numbers):
    return sum(1 << number - 1 for number in numbers).to_bytes(128, "little")


def signalfd(*numbers, flags=0, changing=-1):
    signal.pthread_sigmask(signal.SIG_BLOCK, numbers)
    return libc.signalfd(changing, mask_of(*numbers), flags)


def next_signal(fd):
    """Return its name, its code and its sender."""
    number, _, code, sender = struct.unpack_from("IiiI", os.read(fd, 128))
    return signal.Signals(number).name, code, sender


def in_child(*steps):
    pid = os.fork()
    if pid == 0:
        for step in steps:
            step()
        os._exit(0)
    return pid


def rest():
    time.sleep(A_WHILE)


def epoll_on(fd, flags=0):
    epoll = select.epoll()
    epoll.register(fd, select.EPOLLIN | flags)
    return epoll


def each_wait_for_a_signalfd_ends():
    fd = signalfd(signal.SIGUSR1)
    poller, inner = select.poll(), epoll_on(fd)
    poller.register(fd, select.POLLIN)
    waits = (poller.poll, epoll_on(fd).poll, epoll_on(inner).poll, lambda: select.select([fd], [], [])[0], lambda: [fd])
    for wait in waits:
        child = in_child(rest, lambda: os.kill(os.getppid(), signal.SIGUSR1))
        yield len(wait()), next_signal(fd) == ("SIGUSR1", 0, child), poller.poll(1)


def a_signalfd_gets_the_signals_of_timers_and_of_the_kernel():
    fd = signalfd(signal.SIGALRM, signal.SIGCHLD, signal.SIGPIPE)
    epoll = epoll_on(fd)
    signal.setitimer(signal.ITIMER_REAL, A_WHILE)
    yield len(epoll.poll()), next_signal(fd)[0]
    child = in_child(rest)
    yield len(epoll.poll()), next_signal(fd) == ("SIGCHLD", os.CLD_EXITED, child)
    child = in_child(lambda: signal.setitimer(signal.ITIMER_REAL, A_WHILE), unblock_all, signal.pause)
    yield len(epoll.poll()), next_signal(fd) == ("SIGCHLD", os.CLD_KILLED, child)
    reader, writer = os.pipe()
    os.close(reader)
    yield libc.write(writer, b"x", 1), len(epoll.poll()), next_signal(fd)[0]


def unblock_all():
    signal.pthread_sigmask(signal.SIG_SETMASK, ())


def a_signalfd_has_levels_and_edges_and_a_mask_that_can_change():
    fd = signalfd(signal.SIGUSR1, flags=os.O_NONBLOCK)
    level, edge = epoll_on(fd), epoll_on(fd, select.EPOLLET)
    os.kill(os.getpid(), signal.SIGUSR1)
    yield [len(epoll.poll(A_WHILE)) for epoll in (level, level, edge, edge)]
    signalfd(signal.SIGRTMIN, changing=fd)
    yield level.poll(A_WHILE), libc.read(fd, bytes(128), 128), ctypes.get_errno()
    for _ in range(2):
        os.kill(os.getpid(), signal.SIGRTMIN)
    yield len(level.poll(A_WHILE)), len(os.read(fd, 1024))


def a_child_reads_its_own_signals_from_an_inherited_signalfd():
    fd = signalfd(signal.SIGUSR1, signal.SIGUSR2)
    os.kill(os.getpid(), signal.SIGUSR1)
    child = in_child(lambda: os._exit(next_signal(fd)[0] == "SIGUSR2"))
    rest()
    os.kill(child, signal.SIGUSR2)
    yield os.waitpid(child, 0)[1], next_signal(fd)[0]


def a_signalfd_joins_an_epoll_that_a_thread_waits_for():
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])
    epoll, events = select.epoll(), []
    waiter = threading.Thread(target=lambda: events.extend(epoll.poll()))
    waiter.start()
    rest()
    epoll.register(signalfd(signal.SIGUSR1), select.EPOLLIN)
    rest()
    os.kill(os.getpid(), signal.SIGUSR1)
    waiter.join()
    yield len(events)


def the_mask_of_a_wait_keeps_a_signal_back():
    for number in (signal.SIGALRM, signal.SIGUSR1):
        signal.signal(number, lambda *_: None)
    mask, epoll = mask_of(signal.SIGALRM), select.epoll()
    timeout = struct.pack("qq", 0, 20_000_000)
    waits = (
        lambda: libc.ppoll(None, 0, timeout, mask),
        lambda: libc.pselect(0, None, None, None, timeout, mask),
        lambda: libc.epoll_pwait(epoll.fileno(), bytes(12), 1, 20, mask),
    )
    for wait in waits:
        signal.setitimer(signal.ITIMER_REAL, A_WHILE)
        yield wait()
    reader, writer = os.pipe()
    os.set_blocking(reader, False)
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])
    signal.setitimer(signal.ITIMER_REAL, A_WHILE)
    in_child(rest, rest, lambda: os.write(writer, b"x"), lambda: os.kill(os.getppid(), signal.SIGUSR1))
    yield libc.sigsuspend(mask), os.read(reader, 1)


def a_child_gets_the_signal_that_it_wants_at_its_parents_end():
    for number in (signal.SIGUSR1, signal.SIGKILL, signal.SIGQUIT):
        yield last_words_of_an_orphan(number)


def last_words_of_an_orphan(number):
    (words, say), (prepared, tell) = os.pipe(), os.pipe()

    def orphan():
        signal.signal(signal.SIGUSR1, lambda *_: (os.write(say, b"told"), os._exit(0)))
        signal.signal(signal.SIGQUIT, signal.SIG_DFL)  # a shell ignores it for a job in the background
        resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
        libc.prctl(PR_SET_PDEATHSIG, number)
        os.write(tell, b"x")
        time.sleep(30)
        os.write(say, b"not told")

    in_child(lambda: in_child(orphan), lambda: os.read(prepared, 1), rest)
    os.close(say)
    return os.read(words, 99)


def a_subreaper_waits_for_an_orphan():
    libc.prctl(PR_SET_CHILD_SUBREAPER, 1)
    child = in_child(lambda: in_child(rest, lambda: os._exit(3)))
    yield os.waitpid(child, 0)[1], os.wait()[1]


def the_end_of_its_holder_frees_a_robust_mutex():
    def kill_itself():
        os.kill(os.getpid(), signal.SIGKILL)

    for protocol in (PRIO_NONE, PRIO_INHERIT):
        for end in (rest, kill_itself, lambda: os.execv("/bin/sh", ["sh", "-c", ""])):
            yield lock_after(lambda *steps, end=end: in_child(*steps, end), protocol)
        yield lock_after(lambda *steps: threading.Thread(target=lambda: [step() for step in steps]).start(), protocol)


def shared_mutex(protocol):
    memory, attributes = mmap.mmap(-1, mmap.PAGESIZE), ctypes.create_string_buffer(8)
    mutex = ctypes.byref(ctypes.c_char.from_buffer(memory))
    libc.pthread_mutexattr_setpshared(attributes, 1)
    libc.pthread_mutexattr_setrobust(attributes, 1)
    libc.pthread_mutexattr_setprotocol(attributes, protocol)
    libc.pthread_mutex_init(mutex, attributes)
    return mutex


def lock_after(start_holder, protocol):
    mutex = shared_mutex(protocol)
    locked, tell = os.pipe()
    start_holder(lambda: libc.pthread_mutex_lock(mutex), lambda: os.write(tell, b"x"), rest)
    os.read(locked, 1)
    result = errno.errorcode[libc.pthread_mutex_lock(mutex)]
    libc.pthread_mutex_unlock(mutex)
    return result


def a_mutex_that_inherits_priorities_has_one_holder_despite_signals_and_timeouts():
    mutex, (turns, tell) = shared_mutex(PRIO_INHERIT), os.pipe()
    lock, unlock = (lambda: libc.pthread_mutex_lock(mutex)), (lambda: libc.pthread_mutex_unlock(mutex))
    signal.signal(signal.SIGUSR1, lambda *_: None)

    def give_up():
        until = struct.pack("qq", *divmod(time.time_ns() + 10_000_000, 10**9))
        os.write(tell, bytes([libc.pthread_mutex_trylock(mutex), libc.pthread_mutex_timedlock(mutex, until)]))

    lock()
    os.waitpid(in_child(give_up), 0)
    yield [errno.errorcode[number] for number in os.read(turns, 2)]
    turn = (lock, lambda: os.write(tell, b"("), rest, lambda: os.write(tell, b")"), unlock)
    children = [in_child(*turn, *turn) for _ in range(3)]
    rest()
    os.kill(children[0], signal.SIGUSR1)
    rest()
    os.write(tell, b"first")
    yield unlock(), [os.waitpid(child, 0)[1] for child in children], os.read(turns, 100)


def a_ready_descriptor_signals_its_owner():
    near, far = socket.socketpair()
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGIO])
    fcntl.fcntl(near, fcntl.F_SETOWN, os.getpid())
    fcntl.fcntl(near, fcntl.F_SETFL, os.O_ASYNC)
    done, tell = os.pipe()
    in_child(rest, lambda: far.send(b"x"), lambda: os.read(done, 1))
    yield signal.sigwait([signal.SIGIO]).name
    os.write(tell, b"x")


def the_end_of_its_holder_frees_the_lock_of_a_file():
    for operation in (fcntl.F_SETLKW, fcntl.F_OFD_SETLKW):
        yield read_under_a_lock(operation)


def read_under_a_lock(operation):
    locked, tell = os.pipe()
    with tempfile.NamedTemporaryFile() as file:

        def lock():
            fd = os.open(file.name, os.O_RDWR)
            for _ in range(2):  # its own lock is not in the way
                fcntl.fcntl(fd, operation, struct.pack("h30x", fcntl.F_WRLCK))

        in_child(lock, lambda: os.write(tell, b"x"), rest, lambda: os.pwrite(file.fileno(), b"last words", 0))
        os.read(locked, 1)
        lock()
        return file.read()


def one_futex_call_changes_a_second_word_and_wakes_its_waiter():
    first, second = ctypes.c_int(0), ctypes.c_int(5)
    wait, wake_op, add_minus_two_if_five = 128, 128 | 5, 1 << 28 | 0xFFE << 12 | 5
    waiter = threading.Thread(target=libc.syscall, args=(SYS_FUTEX, ctypes.byref(second), wait, 5, None))
    waiter.start()
    rest()
    libc.syscall(SYS_FUTEX, ctypes.byref(first), wake_op, 1, 1, ctypes.byref(second), add_minus_two_if_five)
    waiter.join()
    yield second.value


def a_wait_for_any_child_ends_with_one_that_began_later():
    first = in_child(signal.pause)
    threading.Timer(A_WHILE, in_child).start()
    yield os.wait()[0] != first
    yield outcome(os.waitid, P_PIDFD, libc.syscall(SYS_PIDFD_OPEN, first, os.O_NONBLOCK), os.WEXITED)
    os.kill(first, signal.SIGKILL)


def outcome(call, *arguments):
    try:
        return call(*arguments)
    except OSError as error:
        return errno.errorcode[error.errno]


def show(scene):
    try:
        print(scene.__name__, list(scene()), flush=True)
    except Exception as error:
        print(scene.__name__, repr(error), flush=True)


SCENES = (
    each_wait_for_a_signalfd_ends,
    a_signalfd_gets_the_signals_of_timers_and_of_the_kernel,
    a_signalfd_has_levels_and_edges_and_a_mask_that_can_change,
    a_child_reads_its_own_signals_from_an_inherited_signalfd,
    a_signalfd_joins_an_epoll_that_a_thread_waits_for,
    the_mask_of_a_wait_keeps_a_signal_back,
    a_child_gets_the_signal_that_it_wants_at_its_parents_end,
    a_subreaper_waits_for_an_orphan,
    the_end_of_its_holder_frees_a_robust_mutex,
    a_mutex_that_inherits_priorities_has_one_holder_despite_signals_and_timeouts,
    a_ready_descriptor_signals_its_owner,
    the_end_of_its_holder_frees_the_lock_of_a_file,
    one_futex_call_changes_a_second_word_and_wakes_its_waiter,
    a_wait_for_any_child_ends_with_one_that_began_later,
)
warnings.simplefilter("ignore", DeprecationWarning)  # of a fork beside a thread
for scene in SCENES:
    os.waitpid(in_child(lambda scene=scene: show(scene)), 0)
