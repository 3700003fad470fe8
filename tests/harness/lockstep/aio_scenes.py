"""Uses native AIO in the working directory, and prints what it sees.  Linux and virtual time must print the same."""

import ctypes
import errno
import mmap
import os
import select
import signal
import struct
import threading
import time

SETUP, DESTROY, GET_EVENTS, SUBMIT, CANCEL, PGET_EVENTS = 206, 207, 208, 209, 210, 333
if os.uname().machine == "aarch64":
    SETUP, DESTROY, GET_EVENTS, SUBMIT, CANCEL, PGET_EVENTS = 0, 1, 4, 2, 3, 292
PREAD, PWRITE, FSYNC, FDSYNC, PREADV, PWRITEV = 0, 1, 2, 3, 7, 8
libc = ctypes.CDLL(None, use_errno=True)
kept = []


def call(*words):
    result = libc.syscall(*map(ctypes.c_long, words))
    return errno.errorcode[ctypes.get_errno()] if result < 0 else result


def place(content):
    kept.append(ctypes.create_string_buffer(content))
    return ctypes.addressof(kept[-1])


def new_context(size=8):
    id_at = place(8)
    assert call(SETUP, size, id_at) == 0
    return ctypes.c_long.from_address(id_at).value


def request(command, file, buffer=0, count=0, offset=0, *, data=0, flags=0, eventfd=None, reserved=0):
    notice = (0, 0) if eventfd is None else (1, eventfd)
    return place(struct.pack("<Q4xIH2xiQqqQIi", data, flags, command, file, buffer, count, offset, reserved, *notice))


def write(file, content, offset=0, **options):
    return request(PWRITE, file, place(content), len(content), offset, **options)


def submit(context, *requests):
    return call(SUBMIT, context, len(requests), place(struct.pack(f"{len(requests)}Q", *requests)))


def events(context, least=1, most=8, seconds=None, mask=None):
    """Return the data and the result of each."""
    events_at = place(32 * 8)
    timeout_at = 0 if seconds is None else place(struct.pack("qq", *divmod(int(seconds * 1e9), 10**9)))
    if mask is None:
        count = call(GET_EVENTS, context, least, most, events_at, timeout_at)
    else:
        mask_at = place(struct.pack("QQ", place(struct.pack("Q", mask)), 8))
        count = call(PGET_EVENTS, context, least, most, events_at, timeout_at, mask_at)
    if isinstance(count, str):
        return count
    return sorted(struct.iter_unpack("Q8xq8x", ctypes.string_at(events_at, 32 * count)))


def new_file(flags=0):
    return os.open("file", os.O_RDWR | os.O_CREAT | os.O_TRUNC | flags)


def reads_and_writes(context):
    file, first, second = new_file(), place(4), place(9)
    yield submit(context, write(file, b"abc", data=1), write(file, b"def", 3, data=2)), events(context, 2)
    vectors = place(struct.pack("4Q", place(b"gh"), 2, place(b"i"), 1))
    yield submit(context, request(PWRITEV, file, vectors, 2, 6)), events(context)
    vectors = place(struct.pack("4Q", first, 3, second, 8))
    yield submit(context, request(PREADV, file, vectors, 2, 1)), events(context)
    yield ctypes.string_at(first), ctypes.string_at(second), os.lseek(file, 0, os.SEEK_CUR)
    yield submit(context, request(PREAD, file, first, 3, 100), write(file, b"")), events(context, 2)
    yield submit(context, write(file, b"j", flags=os.RWF_APPEND)), events(context), os.pread(file, 20, 0)


def direct(context):
    file, page = new_file(os.O_DIRECT), mmap.mmap(-1, 4096)
    address = ctypes.addressof(ctypes.c_char.from_buffer(page))
    page[:3] = b"abc"
    yield submit(context, request(PWRITE, file, address, 4096)), events(context)
    page[:3] = b"xyz"
    yield submit(context, request(PREAD, file, address, 4096)), events(context), page[:3]


def syncs(context):
    file = new_file()
    yield submit(context, write(file, b"a", flags=os.RWF_DSYNC)), events(context)
    yield submit(context, request(FSYNC, file, data=1), request(FDSYNC, file, data=2)), events(context, 2)
    yield submit(context, request(FSYNC, os.open(".", os.O_RDONLY))), events(context)
    yield submit(context, write(new_file(os.O_SYNC), b"ab")), events(context)
    other = new_context()
    yield submit(other, write(file, b"b"), request(FSYNC, file)), call(DESTROY, other), events(other)


def an_eventfd(context):
    file, counter = new_file(), os.eventfd(0)
    yield submit(context, write(file, b"a", eventfd=counter)), os.eventfd_read(counter), events(context)
    second = os.dup(counter)
    yield submit(context, request(FSYNC, file, eventfd=second)), os.close(second)
    yield len(select.select([counter], [], [], 30)[0]), os.eventfd_read(counter), events(context)
    yield submit(context, write(file, b"a", eventfd=file)), submit(context, write(file, b"a", eventfd=999))


def waits(context):
    file = new_file()
    yield events(context, 0), events(context, seconds=0), events(context, seconds=0.01, mask=0)
    yield submit(context, write(file, b"a")), events(context, 2, seconds=0.01)
    yield submit(context, write(file, b"a"), write(file, b"b")), events(context, 1, 1), events(context, 0)
    threading.Timer(0.02, submit, [context, write(file, b"late")]).start()
    yield events(context)
    other = new_context()
    threading.Timer(0.02, call, [DESTROY, other]).start()
    yield events(other)


def signals(context):
    signal.signal(signal.SIGALRM, lambda *_: None)
    signal.setitimer(signal.ITIMER_REAL, 0.02, 0.02)
    yield events(context), events(context, mask=0)
    yield submit(context, write(new_file(), b"a")), events(context, 2)
    begun = time.monotonic()
    yield events(context, seconds=0.1, mask=1 << (signal.SIGALRM - 1)), time.monotonic() - begun >= 0.1
    signal.setitimer(signal.ITIMER_REAL, 0)


def mistakes(context):
    file = new_file()
    yield call(SETUP, 0, place(8)), call(SETUP, 1, place(b"not zero")), call(SETUP, 1, 0), call(DESTROY, 8)
    yield submit(8, write(file, b"a")), call(SUBMIT, context, -1, 0), submit(context), submit(context, 0)
    yield events(context, 2, 1), events(context, -1), events(8)
    yield submit(context, write(999, b"a")), submit(context, write(os.open("file", os.O_RDONLY), b"a"))
    yield submit(context, request(99, file)), submit(context, write(file, b"a", reserved=1))
    yield submit(context, write(file, b"a", -1)), submit(context, write(file, b"a", flags=1 << 30))
    yield submit(context, request(FSYNC, file, count=1)), submit(context, request(FSYNC, os.pipe()[0]))
    yield submit(context, request(PREAD, os.open(".", os.O_RDONLY), place(1), 1))
    yield submit(context, write(file, b"a"), write(999, b"a"), write(file, b"a")), events(context)
    yield submit(context, request(PWRITE, file, 8, 1)), events(context)
    yield call(CANCEL, context, write(file, b"a"), place(32))


def limits(context):
    one = write(new_file(), b"a")
    accepted = sum(submit(context, one) == 1 for _ in range(10_000))
    yield 8 <= accepted < 10_000, submit(context, one), len(events(context))


def ids(context):
    yield len(ctypes.string_at(context, 32)), context != new_context()  # libaio reads there
    child = os.fork()
    if not child:
        os._exit(events(context, 0) == "EINVAL")
    yield os.waitpid(child, 0)[1]


if __name__ == "__main__":
    for scene in (reads_and_writes, direct, syncs, an_eventfd, waits, signals, mistakes, limits, ids):
        for seen in scene(new_context()):
            print(scene.__name__, seen, flush=True)
