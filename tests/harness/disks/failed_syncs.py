"""Ways to go on after a failed sync, with what ext4 shows and what a power loss leaves of each.

Each way is a generator.  Syncs fail until its `yield`.  It begins with the synced file `a`, which has the page "old".
As a program, this file runs one way, and reads a line before each half.  Nodes run it, so it imports nothing of ours.
"""

import errno
import os
import sys
from collections import namedtuple
from contextlib import contextmanager
from pathlib import Path

import ways_to_write
from ways_to_write import AIO_FDSYNC, PAGE, by_aio, opened, page, sync_directory, written

Way = namedtuple("Way", "steps shown left if_dropped is_native")
WAYS = {}
running = []


def after(*, shown, left, if_dropped=None, native=False):
    """`shown` is read after the failure.  `if_dropped` is left if the cache drops the failed page at that moment."""
    return lambda steps: WAYS.setdefault(steps.__name__, Way(steps, shown, left, if_dropped, native))


def begin():
    ways_to_write.begin_with(page("old"))


def show():
    return ways_to_write.show()


def until_failure(name):
    running[:] = [WAYS[name].steps()]
    with ways_to_write.in_top():
        next(running[0])
    return show()


def go_on():
    with ways_to_write.in_top():
        next(running[0], None)


@contextmanager
def failing():
    try:
        yield
    except OSError as error:
        assert error.errno in (errno.EIO, errno.ENOSPC), error
    else:
        raise AssertionError("the sync has not failed")


def failed_append(content, sync=os.fsync):
    file = written(flags=os.O_APPEND, content=content)
    with failing():
        sync(file)
    return file


@after(shown="a=oldone", left="a=old")
def nothing():
    failed_append(page("one"))
    yield


@after(shown="a=oldone", left="a=old_")
def sync_again():
    failed_append(page("one"), os.fdatasync)
    yield
    os.fdatasync(opened())
    assert Path("a").read_bytes() == page("old") + page("one")


@after(shown="a=oldone", left="a=old_")
def commit_by_a_directory():
    failed_append(page("one"))
    yield
    sync_directory()


@after(shown="a=oldone", left="a=old_two")
def append_another_page():
    failed_append(page("one"))
    yield
    os.fsync(written(flags=os.O_APPEND, content=page("two")))


@after(shown="a=oldone", left="a=old_two")
def append_another_page_with_o_dsync():
    file = opened(flags=os.O_APPEND | os.O_DSYNC)
    with failing():
        os.write(file, page("one"))
    yield
    os.write(file, page("two"))


@after(shown="a=oldone", left="a=old_", native=True)
def sync_again_by_aio():
    file = failed_append(page("one"), lambda file: by_aio(AIO_FDSYNC, file))
    yield
    by_aio(AIO_FDSYNC, file)


@after(shown="a=one", left="a=two")
def repeat_a_write_with_rwf_dsync():
    file = opened()
    with failing():
        os.pwritev(file, [page("one")], 0, os.RWF_DSYNC)
    yield
    os.pwritev(file, [page("two")], 0, os.RWF_DSYNC)


@after(shown="a=oldonetwo", left="a=old_two")
def write_one_of_two_pages_again():
    failed_append(page("one") + page("two"))
    yield
    file = opened()
    os.pwrite(file, page("two"), 2 * PAGE)
    os.fsync(file)


@after(shown="a=oldone", left="a=old_")
def write_the_page_again_without_a_sync():
    os.fsync(failed_append(page("one")))
    yield
    sync_directory()
    os.pwrite(opened(), page("one"), PAGE)


@after(shown="a=oldone", left="a=oldtwo")
def truncate_and_append():
    file = failed_append(page("one"))
    yield
    os.ftruncate(file, PAGE)
    os.write(file, page("two"))
    os.fsync(file)


@after(shown="a=oldone", left="a=oldone")
def truncate_to_the_same_size_within_a_page():
    file = failed_append(b"one")
    yield
    os.ftruncate(file, PAGE + 3)
    os.fsync(file)


@after(shown="a=new", left="a=old")
def overwrite():
    file = written()
    with failing():
        os.fsync(file)
    yield
    os.fsync(file)


@after(shown="a=new", left="a=newer", if_dropped="a=older")
def write_other_bytes_of_the_page():
    file = written()
    with failing():
        os.fsync(file)
    yield
    os.write(file, b"er")
    os.fsync(file)


@after(shown="a=new", left="a=_")
def rewrite_in_place():
    file = written(flags=os.O_TRUNC)
    with failing():
        os.fsync(file)
    yield
    os.fsync(file)


if __name__ == "__main__":
    ways_to_write.sync_only_this_disk()
    begin()
    print(flush=True)
    input()
    print(until_failure(sys.argv[1]), flush=True)
    if input() == "drop":
        with Path("top/a").open("rb") as cached:
            os.posix_fadvise(cached.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    go_on()
