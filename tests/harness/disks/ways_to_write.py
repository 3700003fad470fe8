"""Ways to write, with what a power loss leaves of each on ext4.  Each begins with the synced file `a`, which has "old".

As a program, this file runs one way in the working directory.  Nodes run it, so it imports nothing of ours.
"""

import ctypes
import mmap
import os
import re
import shutil
import struct
import sys
from collections import namedtuple
from pathlib import Path

FAR = 8 << 20
"""No cache writes this offset together with the start of a file."""
AT_FDCWD, CREAT, OPENAT2 = -100, 85, 437
SYNC_FILE_RANGE_WRITE = 2

Way = namedtuple("Way", "write left is_promised is_native")
WAYS = {}
libc = ctypes.CDLL(None)


def promised(left, *, native=False):
    """Linux makes this durable.  A `native` way passes by Python's file calls, which an asyncio program must use."""
    return lambda write: WAYS.setdefault(write.__name__, Way(write, left, True, native))


def loses(left, *, native=False):
    return lambda write: WAYS.setdefault(write.__name__, Way(write, left, False, native))


def begin(name):
    shutil.rmtree("top", ignore_errors=True)
    Path("top").mkdir()
    Path("top/a").write_text("old")
    Path("other").write_text("old")
    os.sync()
    os.chdir("top")
    try:
        WAYS[name].write()
    finally:
        os.chdir("..")


def show(top="top"):
    """Return all below `top` in one line.  A run of zeros is shown as one `_`."""
    words = []
    for path in sorted(Path(top).rglob("*")):
        name = path.relative_to(top)
        if path.is_symlink():
            words.append(f"{name}>{path.readlink()}")
        elif path.is_dir():
            words.append(f"{name}/")
        else:
            words.append(f"{name}={re.sub(bytes(1) + b'+', b'_', path.read_bytes()).decode()}")
    return " ".join(words)


def opened(name="a", flags=0):
    return os.open(name, os.O_RDWR | flags, 0o600)


def written(name="a", flags=0, content=b"new"):
    file = opened(name, flags)
    os.write(file, content)
    return file


def sync_directory():
    os.fsync(os.open(".", os.O_RDONLY))


def sync_another_file():
    os.fsync(written("../other", os.O_APPEND))


def mapped(file):
    pages = mmap.mmap(file, 0)
    pages[:3] = b"new"
    return pages


def with_far_end():
    file = opened()
    os.pwrite(file, b"end", FAR)
    os.fsync(file)
    return file


@promised("a=new")
def fsync():
    os.fsync(written())


@promised("a=oldnew")
def fdatasync_after_an_append():
    os.fdatasync(written(flags=os.O_APPEND))


@promised("a=new")
def fsync_by_another_descriptor():
    os.close(written())
    os.fsync(os.open("a", os.O_RDONLY))


@promised("a=new b=new")
def sync():
    written()
    written("b", os.O_CREAT)
    os.sync()


@promised("a=new", native=True)
def syncfs():
    libc.syncfs(written())


@promised("a=n")
def o_sync_after_o_trunc():
    written(flags=os.O_SYNC | os.O_TRUNC, content=b"n")


@promised("a=oldnewer")
def o_dsync_by_a_duplicate():
    file = os.dup(opened(flags=os.O_DSYNC | os.O_APPEND))
    os.writev(file, [b"ne", b"w"])
    os.pwrite(file, b"er", 0)


@promised("a=new", native=True)
def o_dsync_by_a_child():
    file = opened(flags=os.O_DSYNC)
    os.write(file, b"n")
    if os.fork() == 0:
        os.write(file, b"ew")
        os._exit(0)
    os.wait()


@promised("a=new", native=True)
def o_dsync_by_openat2():
    how = struct.pack("3Q", os.O_WRONLY | os.O_DSYNC, 0, 0)
    file = libc.syscall(OPENAT2, ctypes.c_long(AT_FDCWD), b"a", how, ctypes.c_long(len(how)))
    os.write(file if file >= 0 else opened(flags=os.O_DSYNC), b"new")


@promised("a=new")
def rwf_dsync():
    os.pwritev(opened(), [b"new"], 0, os.RWF_DSYNC)


@promised("a=new", native=True)
def msync():
    mapped(opened()).flush()


@promised("a=new", native=True)
def fsync_after_the_end_of_a_map():
    file = opened()
    mapped(file).close()
    os.fsync(file)


@promised("a=old b=old", native=True)
def copy_to_o_sync():
    os.sendfile(opened("b", os.O_CREAT | os.O_SYNC), opened(), 0, 100)
    sync_directory()


@promised("a=old", native=True)
def truncation_that_fails():
    libc.open(b"a", os.O_WRONLY | os.O_TRUNC | os.O_DIRECTORY)
    sync_another_file()


@promised("a=o")
def truncate_and_fdatasync():
    os.truncate("a", 1)
    os.fdatasync(opened())


@promised("a=new")
def replace_and_sync_the_directory():
    os.fsync(written("b", os.O_CREAT))
    Path("b").replace("a")
    sync_directory()


@promised("")
def remove_and_sync_the_directory():
    Path("a").unlink()
    sync_directory()


@promised("a=old d/ d/b=new")
def fsync_of_a_new_file_in_a_new_directory():
    """POSIX does not promise the names, but the file systems of Linux save them."""
    Path("d").mkdir()
    os.fsync(written("d/b", os.O_CREAT))


@loses("a=old")
def no_sync():
    os.pwrite(written(), b"more", 2)


@loses("a=new")
def write_after_the_sync():
    file = written()
    os.fsync(file)
    os.write(file, b"er")


@loses("a=old_")
def short_append_while_another_file_is_synced():
    written(flags=os.O_APPEND)
    sync_another_file()


@loses("a=old")
def overwrite_while_another_file_is_synced():
    written()
    sync_another_file()


@loses("a=old pid=1")
def o_sync_on_another_file():
    written()
    written("pid", os.O_CREAT | os.O_SYNC, b"1")


@loses("a=old_new")
def rwf_dsync_of_another_page():
    file = with_far_end()
    os.pwrite(file, b"new", 0)
    os.pwritev(file, [b"new"], FAR, os.RWF_DSYNC)


@loses("a=old_new", native=True)
def msync_of_another_page():
    pages = mapped(with_far_end())
    pages[FAR:] = b"new"
    pages.flush(FAR, 3)


@loses("a=old", native=True)
def map_without_a_sync():
    mapped(opened())


@loses("a=old", native=True)
def sync_file_range_of_an_append():
    libc.sync_file_range(written(flags=os.O_APPEND), ctypes.c_long(0), ctypes.c_long(0), SYNC_FILE_RANGE_WRITE)


@loses("a=old b=", native=True)
def copy_without_a_sync():
    os.sendfile(opened("b", os.O_CREAT), opened(), 0, 100)
    sync_directory()


@loses("a=old", native=True)
def creat():
    os.write(libc.syscall(CREAT, b"b", 0o600), b"new")


@loses("a=old")
def rewrite_in_place():
    written(flags=os.O_TRUNC)


@loses("a=")
def rewrite_in_place_while_another_file_is_synced():
    written(flags=os.O_TRUNC)
    sync_another_file()


@loses("a=old")
def truncate_while_another_file_needs_no_commit():
    os.truncate("a", 1)
    os.fdatasync(written("../other"))


@loses("a=old_")
def write_to_allocated_space():
    file = opened()
    os.posix_fallocate(file, 0, FAR)
    os.pwrite(file, b"new", FAR // 2)
    sync_directory()


@loses("a=old b=new")
def replace_without_a_sync_of_the_directory():
    os.fsync(written("b", os.O_CREAT))
    Path("b").replace("a")


@loses("a=")
def replace_without_a_sync_of_the_file():
    written("b", os.O_CREAT)
    Path("b").replace("a")
    sync_directory()


@loses("a=old")
def rename_while_another_file_needs_no_commit():
    Path("a").rename("b")
    os.fdatasync(written("../other"))


@loses("a=old")
def remove_without_a_sync():
    written()
    Path("a").unlink()


@loses("a=old")
def new_names_without_a_sync():
    Path("d").mkdir()
    os.link("a", "d/b")
    Path("c").symlink_to("a")
    os.rename("a", "e", dst_dir_fd=os.open("d", os.O_RDONLY))


if __name__ == "__main__":
    os.sync = lambda: libc.syncfs(os.open(".", os.O_RDONLY))  # a real one would flush the disks of other tests, too
    begin(sys.argv[1])
    print(show())
