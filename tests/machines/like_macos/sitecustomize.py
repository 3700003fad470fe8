"""Makes each Python on Linux look like one on macOS:

    PYTHONPATH=$PWD/tests/machines/like_macos make campaign test

It hides what macOS lacks, and adds some of what only macOS has.  The kernel and the values of constants stay those of
Linux, so this finds only some of the faults of a real Mac.
"""

import ctypes
import errno
import fcntl
import importlib
import os
import platform
import re
import select
import shutil
import socket
import sys
import sysconfig
import tempfile
from contextlib import suppress
from dataclasses import dataclass
from types import ModuleType

LACKING_NAMES = {
    "os": "sched_[gs]etaffinity memfd_create MFD_.* eventfd.* EFD_.* pidfd_open P_PIDFD pipe2 fdatasync getrandom"
    " posix_fa.* POSIX_FADV.* .*xattr copy_file_range splice [gs]etres[ug]id RWF_.* unshare setns CLONE_.* timerfd_.*"
    " O_(PATH|TMPFILE|DIRECT|NOATIME|LARGEFILE|RSYNC)",
    "select": "epoll EPOLL.* POLLRDHUP",
    "socket": "SOCK_(NONBLOCK|CLOEXEC) AF_(NETLINK|PACKET) MSG_(MORE|ERRQUEUE|CONFIRM|FASTOPEN|CMSG_CLOEXEC)"
    " TCP_(KEEPIDLE|USER_TIMEOUT|QUICKACK|CORK|INFO|CONGESTION|DEFER_ACCEPT|SYNCNT)"
    " SO_(DOMAIN|PROTOCOL|PEERCRED|PASSCRED|MARK|PRIORITY) SCM_CREDENTIALS",
    "signal": "SIGRTM.* SIGPWR sigtimedwait sigwaitinfo pidfd_send_signal",
    "time": "CLOCK_(BOOTTIME|TAI) pthread_getcpuclockid",
    "resource": "prlimit RUSAGE_THREAD",
    "fcntl": "F_[GS]ET(SIG|PIPE_SZ|LEASE) F_NOTIFY",
    "mmap": "MAP_POPULATE MADV_REMOVE",
    "errno": "ENONET EUCLEAN EREMOTEIO EBADFD ENOKEY",
}
if sys.version_info < (3, 13):
    LACKING_NAMES["os"] += " waitid.*"
LACKING_SYMBOLS = "prctl|unshare|setns|personality|cap[gs]et|timerfd_.*|umount2|syncfs"
LACKING_PROGRAMS = ("strace", "ip", "nft", "mke2fs", "mkfs.ext4", "unshare", "nsenter", "setpriv", "prlimit", "docker")
INSTALLERS = {"pip", "ensurepip", "venv"}
F_FULLFSYNC, F_BARRIERFSYNC = 51, 85
KQUEUE_FILTERS = {"READ": -1, "WRITE": -2, "TIMER": -7}
KQUEUE_FLAGS = {"ADD": 1, "DELETE": 2, "ENABLE": 4, "DISABLE": 8, "ONESHOT": 16, "CLEAR": 32, "EOF": 0x8000}

real_stat, real_fcntl, real_fsync, real_which = os.stat, fcntl.fcntl, os.fsync, shutil.which
real_symbol = ctypes.CDLL.__getitem__
is_fork = False


def rename_system():
    sysconfig.get_config_vars()  # this and the three imports must still see Linux
    importlib.import_module("ctypes.util")
    importlib.import_module("uuid")
    with suppress(ImportError):
        importlib.import_module("psutil").LINUX = False
    sys.platform = "darwin"
    platform.system = lambda: "Darwin"
    platform.machine = lambda: "arm64"


def hide_names():
    for module_name, patterns in LACKING_NAMES.items():
        module = importlib.import_module(module_name)
        is_lacking = re.compile("|".join(patterns.split())).fullmatch
        for name in filter(is_lacking, list(vars(module))):
            delattr(module, name)
        if hasattr(module, "__all__"):
            module.__all__ = [name for name in module.__all__ if hasattr(module, name)]
    # These modules have looked for the names at their import.
    shutil._copyxattr = lambda *_, **__: None
    shutil._USE_CP_COPY_FILE_RANGE = False
    tempfile._O_TMPFILE_WORKS = False
    if hasattr(os, "process_cpu_count"):
        os.process_cpu_count = os.cpu_count


def hide_proc():
    def refuse(path):
        if not isinstance(path, str | os.PathLike) or not str(path).startswith("/proc/"):
            return
        if "psutil" not in sys._getframe(2).f_code.co_filename:  # it has other sources on a Mac
            raise FileNotFoundError(errno.ENOENT, os.strerror(errno.ENOENT), str(path))

    def stat(path, **options):
        refuse(path)
        return real_stat(path, **options)

    def audit(event, arguments):
        if event in ("open", "os.listdir", "os.scandir"):
            refuse(arguments[0])

    for abilities in (os.supports_dir_fd, os.supports_fd, os.supports_follow_symlinks):
        abilities.add(stat)
    os.stat = stat
    sys.addaudithook(audit)


def which(name, *arguments, **options):
    return None if name in LACKING_PROGRAMS else real_which(name, *arguments, **options)


def symbol(library, name):
    if name == "pthread_is_threaded_np":
        return lambda: real_stat("/proc/self/task").st_nlink > 3  # two links, and one for each thread
    if re.fullmatch(LACKING_SYMBOLS, str(name)):
        raise AttributeError(name)
    return real_symbol(library, name)


def control(file, command, *arguments):
    if command not in (F_FULLFSYNC, F_BARRIERFSYNC):
        return real_fcntl(file, command, *arguments)
    real_fsync(file)
    return 0


@dataclass
class Kevent:
    ident: int
    filter: int = KQUEUE_FILTERS["READ"]
    flags: int = KQUEUE_FLAGS["ADD"]
    fflags: int = 0
    data: int = 0
    udata: int = 0

    def __post_init__(self):
        if hasattr(self.ident, "fileno"):
            self.ident = self.ident.fileno()


def add_kqueue():
    """Only the simulator's replacement works.  Outside of it, `selectors` falls back on `poll`."""

    def kqueue():
        raise OSError(errno.ENOSYS, "the imitation of macOS has no real kqueue")

    select.kqueue, select.kevent = kqueue, Kevent
    vars(select).update({f"KQ_FILTER_{name}": value for name, value in KQUEUE_FILTERS.items()})
    vars(select).update({f"KQ_EV_{name}": value for name, value in KQUEUE_FLAGS.items()})
    selectors = importlib.reload(sys.modules["selectors"])
    del selectors.EpollSelector


def add_proxy_settings():
    """urllib asks this module on macOS, where it can crash a fork.  Here it always fails in one."""

    def note_fork():
        global is_fork
        is_fork = True

    def ask(answer):
        assert not is_fork, "macOS may crash if a fork asks for the system's proxies"
        return answer

    module = sys.modules["_scproxy"] = ModuleType("_scproxy")
    module._get_proxies = lambda: ask({})
    module._get_proxy_settings = lambda: ask({"exclude_simple": False})
    os.register_at_fork(after_in_child=note_fork)


def imitate():
    rename_system()
    hide_names()
    hide_proc()
    add_kqueue()
    add_proxy_settings()
    shutil.which = which
    ctypes.CDLL.__getitem__ = symbol
    fcntl.fcntl, fcntl.F_FULLFSYNC = control, F_FULLFSYNC
    socket.TCP_KEEPALIVE = 0x10


if INSTALLERS.isdisjoint(sys.orig_argv[1:3]):
    imitate()
else:  # an installer and its children must choose packages for Linux
    os.environ.pop("PYTHONPATH", None)
