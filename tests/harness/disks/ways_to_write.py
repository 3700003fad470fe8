"""Ways to write, with what a power loss leaves of each on ext4.  Each begins with the synced file `a`, which has "old".

As a program, this file runs one way in the working directory.  Nodes run it, so it imports nothing of ours.
"""

import ctypes
import errno
import mmap
import os
import re
import shutil
import struct
import sys
from collections import namedtuple
from contextlib import contextmanager
from pathlib import Path

FAR = 8 << 20
"""No cache writes this offset together with the start of a file."""
PAGE = 4096
AT_FDCWD, AT_SYMLINK_FOLLOW, RENAME_EXCHANGE = -100, 0x400, 2
IO_SETUP, IO_GETEVENTS, IO_SUBMIT, AIO_PWRITE, AIO_FSYNC, AIO_FDSYNC = 206, 208, 209, 1, 2, 3
GETDENTS, GETDENTS64, RENAMEAT2, OPENAT2 = 78, 217, 316, 437
if os.uname().machine == "aarch64":  # it has only the newer call for a listing
    IO_SETUP, IO_GETEVENTS, IO_SUBMIT, GETDENTS, GETDENTS64, RENAMEAT2 = 0, 4, 2, 61, 61, 276
KEEP_SIZE, PUNCH_HOLE, COLLAPSE_RANGE, ZERO_RANGE, INSERT_RANGE = 1, 2, 8, 0x10, 0x20
SYNC_FILE_RANGE_WRITE = 2

Way = namedtuple("Way", "write left is_promised is_native")
WAYS = {}
libc = ctypes.CDLL(None, use_errno=True)


def promised(left, *, native=False):
    """Linux makes this durable.  A `native` way passes by Python's file calls, which an asyncio program must use."""
    return lambda write: WAYS.setdefault(write.__name__, Way(write, left, True, native))


def loses(left, *, native=False):
    return lambda write: WAYS.setdefault(write.__name__, Way(write, left, False, native))


def begin(name):
    begin_with(b"old")
    with in_top():
        WAYS[name].write()


def begin_with(content):
    shutil.rmtree("top", ignore_errors=True)
    Path("top").mkdir()
    Path("top/a").write_bytes(content)
    Path("other").write_text("old")
    os.sync()


@contextmanager
def in_top():
    os.chdir("top")
    try:
        yield
    finally:
        os.chdir("..")


def sync_only_this_disk():
    """A real `sync` would flush the disks of other tests, too."""
    os.sync = lambda: libc.syncfs(os.open(".", os.O_RDONLY))


def page(text):
    return text.encode().ljust(PAGE, b".")


def show(top="top"):
    """Return all below `top` in one line.  A run of zeros is shown as one `_`, and the dots of a page not at all."""
    words = []
    for path in sorted(Path(top).rglob("*")):
        name = path.relative_to(top)
        if path.is_symlink():
            words.append(f"{name}>{path.readlink()}")
        elif path.is_dir():
            words.append(f"{name}/")
        else:
            content = re.sub("\0+", "_", path.read_bytes().decode())
            words.append(f"{name}={content.replace('.', '')}")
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


def with_pages(*texts):
    file = written(content=b"".join(map(page, texts)))
    os.fsync(file)
    return file


def renamed(file):
    Path("a").rename("b")
    return file


def swapped():
    file = written("b", os.O_CREAT)
    os.fsync(file)
    here = ctypes.c_long(AT_FDCWD)
    assert libc.syscall(RENAMEAT2, here, b"a", here, b"b", ctypes.c_long(RENAME_EXCHANGE)) == 0
    return file


def fallocate(file, mode, offset, length, *, fails_with=0):
    has_failed = libc.fallocate(file, mode, ctypes.c_long(offset), ctypes.c_long(length))
    assert (ctypes.get_errno() if has_failed else 0) == fails_with


def by_aio(command, file, content=b"", *, offset=0, flags=0):
    """Submit one request of native AIO, and wait for its event."""
    context, event = ctypes.c_long(), (ctypes.c_long * 4)()
    address = ctypes.cast(content, ctypes.c_void_p).value if content else 0
    request = struct.pack("12xIH2xiQQq16x", flags, command, file, address, len(content), offset)
    one = ctypes.c_long(1)
    assert libc.syscall(IO_SETUP, one, ctypes.byref(context)) == 0
    assert libc.syscall(IO_SUBMIT, context, one, ctypes.byref(ctypes.c_char_p(request))) == 1
    assert libc.syscall(IO_GETEVENTS, context, one, one, event, None) == 1
    if event[2] < 0:
        raise OSError(-event[2], os.strerror(-event[2]))
    return file


def list_by_call(call, with_each=str):
    """List `top` with a buffer for two names, so that the position in the directory matters."""
    directory, buffer, names = os.open("top", os.O_RDONLY), ctypes.create_string_buffer(48), []
    name_at = 19 if call == GETDENTS64 else 18
    while (size := libc.syscall(call, directory, buffer, len(buffer))) > 0:
        records = buffer.raw[:size]
        while records:
            name = records[name_at:].partition(b"\0")[0].decode()
            if not name.startswith("."):
                names.append(name)
                with_each(f"top/{name}")
            records = records[int.from_bytes(records[16:18], "little") :]
    return names


def list_with_seekdir():
    """Read each name of `top` twice, with a step back in between."""
    libc.opendir.restype = libc.readdir.restype = ctypes.c_void_p
    libc.telldir.restype = ctypes.c_long
    directory, names = ctypes.c_void_p(libc.opendir(b"top")), []
    while True:
        position = libc.telldir(directory)
        if not libc.readdir(directory):
            return [name for name in names if not name.startswith(".")]
        libc.seekdir(directory, ctypes.c_long(position))
        names.append(ctypes.string_at(libc.readdir(directory) + 19).decode())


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


@promised("a=oldnew", native=True)
def aio_fdsync():
    by_aio(AIO_FDSYNC, by_aio(AIO_PWRITE, opened(), b"new", offset=3))


@promised("a=new", native=True)
def aio_with_rwf_dsync():
    by_aio(AIO_PWRITE, opened(), b"new", flags=os.RWF_DSYNC)


@promised("a=oldnew", native=True)
def aio_with_o_sync():
    by_aio(AIO_PWRITE, opened(flags=os.O_SYNC | os.O_APPEND), b"new")


@loses("a=old", native=True)
def aio_without_a_sync():
    by_aio(AIO_PWRITE, opened(), b"new")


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


@promised("b=old")
def rename_and_fsync():
    os.fsync(renamed(opened()))


@promised("b=old")
def rename_while_another_file_is_synced():
    """POSIX does not promise this, but a commit of ext4 has all names."""
    Path("a").rename("b")
    sync_another_file()


@promised("a=new b=")
def new_name_after_the_last_change_of_the_synced_file():
    file = written("a", os.O_TRUNC)
    opened("b", os.O_CREAT)
    os.fsync(file)


@promised("b=old")
def rename_and_sync_another_directory():
    Path("a").rename("b")
    os.fsync(os.open("..", os.O_RDONLY))


@promised("a=old b=old")
def link_and_fsync():
    os.link("a", "b")
    os.fsync(opened())


@promised("")
def remove_and_fsync():
    file = opened()
    Path("a").unlink()
    os.fsync(file)


@promised("a=new b=old", native=True)
def swap_and_fsync():
    os.fsync(swapped())


@promised("b=new")
def rename_and_o_sync():
    os.write(renamed(opened(flags=os.O_SYNC)), b"new")


@promised("a=old c=")
def rename_and_fdatasync_of_a_new_file():
    file = opened("b", os.O_CREAT)
    Path("b").rename("c")
    os.fdatasync(file)


@promised("b=oldnew")
def rename_and_fdatasync_of_an_append():
    os.fdatasync(renamed(written(flags=os.O_APPEND)))


@promised("b=new")
def rename_and_fdatasync_of_new_blocks_with_the_old_size():
    os.fdatasync(renamed(written(flags=os.O_TRUNC)))


@promised("b=old_new_end")
def rename_and_fdatasync_of_a_write_into_a_hole():
    file = with_far_end()
    os.pwrite(file, b"new", FAR // 2)
    os.fdatasync(renamed(file))


@promised("a=on_hree_", native=True)
def zero_ranges():
    file = with_pages("one", "two", "three")
    fallocate(file, ZERO_RANGE, 2, 2 * PAGE - 1)
    fallocate(file, ZERO_RANGE, 3 * PAGE, PAGE)
    fallocate(file, ZERO_RANGE | KEEP_SIZE, 3 * PAGE, FAR)
    assert os.fstat(file).st_size == 4 * PAGE
    os.fdatasync(file)


@promised("a=one_three", native=True)
def collapse_and_insert_ranges():
    with_pages("one", "two", "three")
    file = os.open("a", os.O_WRONLY | os.O_APPEND)
    fallocate(file, COLLAPSE_RANGE, PAGE, PAGE)
    fallocate(file, INSERT_RANGE, PAGE, 2 * PAGE)
    assert os.fstat(file).st_size == 4 * PAGE
    sync_directory()


@promised("a=onetwo", native=True)
def fallocate_that_fails():
    file = with_pages("one", "two")
    fallocate(file, COLLAPSE_RANGE, 1, PAGE, fails_with=errno.EINVAL)
    fallocate(file, COLLAPSE_RANGE, PAGE, PAGE, fails_with=errno.EINVAL)
    fallocate(file, INSERT_RANGE, 2 * PAGE, PAGE, fails_with=errno.EINVAL)
    fallocate(file, ZERO_RANGE, 0, 0, fails_with=errno.EINVAL)
    fallocate(file, PUNCH_HOLE, 0, PAGE, fails_with=errno.EOPNOTSUPP)
    fallocate(os.open("a", os.O_RDONLY), ZERO_RANGE, 0, PAGE, fails_with=errno.EBADF)
    fallocate(opened(".", os.O_TMPFILE), ZERO_RANGE, 0, PAGE)


@loses("a=onetwothree", native=True)
def fallocate_without_a_sync():
    file = with_pages("one", "two", "three")
    fallocate(file, ZERO_RANGE, 1, 5 * PAGE)
    fallocate(file, PUNCH_HOLE | KEEP_SIZE, PAGE, PAGE)


@loses("a=onetwo", native=True)
def collapse_without_a_sync():
    fallocate(with_pages("one", "two"), COLLAPSE_RANGE, 0, PAGE)


@loses("a=one_three", native=True)
def punch_a_hole_while_another_file_is_synced():
    fallocate(with_pages("one", "two", "three"), PUNCH_HOLE | KEEP_SIZE, 1, 2 * PAGE)
    sync_another_file()


@loses("a=old b=new")
def replace_and_fdatasync():
    file = written("b", os.O_CREAT)
    os.fsync(file)
    Path("b").replace("a")
    os.fdatasync(file)


@loses("a=old")
def link_and_fdatasync():
    os.link("a", "b")
    os.fdatasync(opened())


@loses("a=old", native=True)
def link_of_a_file_without_a_name_and_fdatasync():
    file = written(".", os.O_TMPFILE)
    os.fsync(file)
    assert libc.linkat(AT_FDCWD, b"/proc/self/fd/%d" % file, AT_FDCWD, b"b", AT_SYMLINK_FOLLOW) == 0
    os.fdatasync(file)


@loses("a=old")
def remove_and_fdatasync():
    file = opened()
    Path("a").unlink()
    os.fdatasync(file)


@loses("a=old b=new", native=True)
def swap_and_fdatasync():
    os.fdatasync(swapped())


@loses("a=new")
def rename_and_fdatasync_of_an_overwrite():
    os.fdatasync(renamed(written()))


@loses("a=o")
def rename_and_fdatasync_of_a_size_that_is_committed():
    os.truncate("a", 1)
    sync_directory()
    os.fdatasync(renamed(opened()))


@loses("a=new")
def rename_and_o_dsync():
    os.write(renamed(opened(flags=os.O_DSYNC)), b"new")


@loses("a=new")
def rename_and_rwf_dsync():
    os.pwritev(renamed(opened()), [b"new"], 0, os.RWF_DSYNC)


@loses("a=new", native=True)
def rename_and_msync():
    mapped(renamed(opened())).flush()


@loses("a=old")
def truncate_with_o_sync():
    os.ftruncate(opened(flags=os.O_SYNC), 1)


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
    os.write(libc.creat(b"b", 0o600), b"new")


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
    sync_only_this_disk()
    begin(sys.argv[1])
    print(show())
