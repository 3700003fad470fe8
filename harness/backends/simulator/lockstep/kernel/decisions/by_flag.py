"""The decision for each flag and operation that changes what a call means.

For a call that passes, the filter looks at the argument, and holds the call unless all that it asks for passes.
`machine/socket_table.py` has the options and flags of sockets.
"""

from __future__ import annotations

import errno

from harness.backends.processors import PROCESSOR
from harness.backends.simulator.lockstep.kernel.abi import Call
from harness.backends.simulator.lockstep.kernel.decisions.rows import (
    Flags,
    Operations,
    absent,
    held,
    on_a_machine,
    passes,
    refused,
)

TOO_NEW = "Linux 5.19 lacks it, and a run must not depend on the kernel."

FUTEX = Operations(
    1,
    held(
        "They are emulated.",
        """FUTEX_WAIT=0 FUTEX_WAKE=1 FUTEX_REQUEUE=3 FUTEX_CMP_REQUEUE=4 FUTEX_WAKE_OP=5 FUTEX_WAIT_BITSET=9
        FUTEX_WAKE_BITSET=10 FUTEX_LOCK_PI=6 FUTEX_UNLOCK_PI=7 FUTEX_TRYLOCK_PI=8 FUTEX_LOCK_PI2=13""",
    ),
    refused("a requeue to a futex with priority inheritance", "FUTEX_WAIT_REQUEUE_PI=11 FUTEX_CMP_REQUEUE_PI=12"),
    mask=~0x180 & 0xFFFFFFFF,  # without FUTEX_PRIVATE_FLAG and FUTEX_CLOCK_REALTIME
    error=errno.ENOSYS,
)

OWN_NAMESPACES = passes(
    "They change neither ids, nor clocks, nor the network.",
    "CLONE_NEWNS=0x20000 CLONE_NEWCGROUP=0x2000000 CLONE_NEWUTS=0x4000000 CLONE_NEWIPC=0x8000000"
    " CLONE_NEWUSER=0x10000000",
)
OTHER_NAMESPACES = absent(
    "We would lose track of its processes or its sockets.",
    "CLONE_NEWPID=0x20000000 CLONE_NEWNET=0x40000000",
    errno.EINVAL,
)
CLONE = Flags(
    0,
    held(
        "They make a thread or a process.", "CLONE_VM=0x100 CLONE_FILES=0x400 CLONE_VFORK=0x4000 CLONE_THREAD=0x10000"
    ),
    passes(
        "They are the kernel's matter.",
        """CSIGNAL=0xff CLONE_FS=0x200 CLONE_SIGHAND=0x800 CLONE_PIDFD=0x1000 CLONE_PTRACE=0x2000 CLONE_SYSVSEM=0x40000
        CLONE_SETTLS=0x80000 CLONE_PARENT_SETTID=0x100000 CLONE_CHILD_CLEARTID=0x200000 CLONE_DETACHED=0x400000
        CLONE_UNTRACED=0x800000 CLONE_CHILD_SETTID=0x1000000 CLONE_IO=0x80000000""",
    ),
    OWN_NAMESPACES,
    OTHER_NAMESPACES,
    refused("clone for a sibling of its process", "CLONE_PARENT=0x8000"),
)
UNSHARE = Flags(
    0,
    passes("They are the kernel's matter.", "CLONE_FS=0x200 CLONE_SYSVSEM=0x40000"),
    OWN_NAMESPACES,
    OTHER_NAMESPACES,
    absent("We keep one clock, and one table of descriptors.", "CLONE_NEWTIME=0x80 CLONE_FILES=0x400", errno.EINVAL),
)
WAIT_OPTIONS = (
    held("They say whether the call waits.", "WNOHANG=1 WEXITED=4"),
    passes("No process is ever stopped.", "WSTOPPED=2 WCONTINUED=8"),
    passes(
        "The kernel chooses among the children that have ended.",
        "WNOWAIT=0x1000000 __WNOTHREAD=0x20000000 __WALL=0x40000000 __WCLONE=0x80000000",
    ),
)
PRCTL = Operations(
    0,
    passes(
        "We look at each child when its parent ends.",
        "PR_SET_PDEATHSIG=1 PR_GET_PDEATHSIG=2 PR_SET_CHILD_SUBREAPER=36 PR_GET_CHILD_SUBREAPER=37",
    ),
    passes(
        "They tell or set names and rights.",
        """PR_*_DUMPABLE=3-4 PR_*_KEEPCAPS=7-8 PR_*_NAME=15-16 PR_*_SECCOMP=21-22 PR_CAPBSET_*=23-24 PR_GET_TSC=25
        PR_*_SECUREBITS=27-28 PR_*_NO_NEW_PRIVS=38-39 PR_GET_TID_ADDRESS=40 PR_CAP_AMBIENT=47
        PR_SET_VMA=0x53564d41 PR_SET_PTRACER=0x59616d61""",
    ),
    passes(
        "They change only the real speed.",
        """PR_*_TIMERSLACK=29-30 PR_MCE_KILL*=33-34 PR_*_THP_DISABLE=41-42 PR_*_SPECULATION_CTRL=52-53
        PR_*_IO_FLUSHER=57-58""",
    ),
    passes("They tell or set the processor's state.", PROCESSOR.own_prctls),
    absent(TOO_NEW, "PR_*_MDWE=65-66 PR_*_MEMORY_MERGE=67-68 PR_GET_AUXV=0x41555856", errno.EINVAL),
    absent(
        "They would hide calls or memory from us.",
        "PR_SET_TSC=26 PR_SET_MM=35 PR_SET_SYSCALL_USER_DISPATCH=59",
        errno.EINVAL,
    ),
)
ARCH_PRCTL = Operations(
    0,
    passes(
        "They tell or set the processor's state.",
        "ARCH_*_FS_OR_GS=0x1001-0x1004 ARCH_*_CPUID=0x1011-0x1012 ARCH_*_XCOMP_*=0x1021-0x1025 ARCH_CET_STATUS=0x3001",
    ),
    absent(TOO_NEW, "ARCH_SHSTK_*=0x5001-0x5005", errno.EINVAL),
    absent("A new vDSO would have the real clocks.", "ARCH_MAP_VDSO_*=0x2001-0x2003", errno.EINVAL),
)
MMAP = Flags(
    3,
    passes(
        "They choose the kind and the place of the memory.",
        """MAP_SHARED=1 MAP_PRIVATE=2 MAP_FIXED=0x10 MAP_ANONYMOUS=0x20 MAP_32BIT=0x40 MAP_ABOVE4G=0x80
        MAP_GROWSDOWN=0x100 MAP_DENYWRITE=0x800 MAP_EXECUTABLE=0x1000 MAP_LOCKED=0x2000 MAP_NORESERVE=0x4000
        MAP_POPULATE=0x8000 MAP_NONBLOCK=0x10000 MAP_STACK=0x20000 MAP_FIXED_NOREPLACE=0x100000
        MAP_HUGE_MASK=0xfc000000""",
    ),
    absent(TOO_NEW, "MAP_DROPPABLE=8", errno.EINVAL),
    absent("The result would depend on the real machine's pool of huge pages.", "MAP_HUGETLB=0x40000", errno.ENOMEM),
    absent("Data would become durable without a call.", "MAP_SYNC=0x80000", errno.EOPNOTSUPP),
)
MADVISE = Operations(
    2,
    passes(
        "They act at once on the caller's memory.",
        "MADV_NORMAL_TO_DONTNEED=0-4 MADV_FREE_TO_DONTNEED_LOCKED=8-24",
    ),
    absent(TOO_NEW, "MADV_COLLAPSE=25 MADV_GUARD_*=102-103", errno.EINVAL),
    absent("They would take pages from the real machine.", "MADV_HWPOISON=100 MADV_SOFT_OFFLINE=101", errno.EPERM),
)
FCNTL = Operations(
    1,
    held("The kernel may then send signals by itself.", "F_SETOWN=8 F_SETOWN_EX=15 F_SETLEASE=1024 F_NOTIFY=1026"),
    held("They wait for a lock.", "F_SETLKW=7 F_OFD_SETLKW=38"),
    held("They tell or set O_DIRECT.  F_SETFL cannot set O_SYNC.", "F_GETFL=3 F_SETFL=4"),
    absent(TOO_NEW, "F_DUPFD_QUERY=1027 F_CREATED_QUERY=1028", errno.EINVAL),
    passes(
        "They return at once.",
        """F_DUPFD=0 F_GETFD=1 F_SETFD=2 F_GETLK=5 F_SETLK=6 F_GETOWN=9 F_SETSIG=10 F_GETSIG=11
        F_GETOWN_EX=16 F_OFD_GETLK=36 F_OFD_SETLK=37 F_GETLEASE=1025
        F_DUPFD_CLOEXEC=1030 F_*PIPE_SZ=1031-1032 F_*_SEALS=1033-1034 F_*_RW_HINT=1035-1036""",
    ),
)
IOCTL = Operations(
    1,
    held("The kernel may then send signals by itself.", "FIOSETOWN=0x8901 SIOCSPGRP=0x8902"),
    passes(
        "They return at once for pipes, sockets and terminals.",
        """TERMINALS=0x5401-0x5410 TIOCOUTQ=0x5411 TERMINALS=0x5412-0x541a FIONREAD=0x541b TERMINALS=0x541c-0x5420
        FIONBIO=0x5421 TERMINALS=0x5422-0x5441 FIONCLEX=0x5450 FIOCLEX=0x5451 FIOASYNC=0x5452 FIOGETOWN=0x8903
        SIOCGPGRP=0x8904 SIOCATMARK=0x8905 SIOCOUTQNSD=0x894b""",
    ),
    passes("They concern the run's own network interfaces.", "SIOC*IF*=0x8910-0x8949 SIOCGIFMAP=0x8970"),
    passes("Their answers are constants.", "RNDGETENTCNT=0x5200 FS_IOC_GETFLAGS=0x6601"),
    absent("Files would share blocks, which few file systems can.", "FICLONE=0x9409 FICLONERANGE=0x940d", errno.ENOTTY),
    absent("Its flag FS_SYNC_FL would make writes durable.", "FS_IOC_SETFLAGS=0x6602", errno.ENOTTY),
    absent(
        "They tell or set how a file lies on a real disk.",
        """FIBMAP=1 FIGETBSZ=2 FIOQSIZE=0x5460 FS_IOC_FIEMAP=0x660b FS_IOC_FSGETXATTR=0x581f FS_IOC_FSSETXATTR=0x5820
        FS_IOC_GETVERSION=0x7601""",
        errno.ENOTTY,
    ),
    mask=0xFFFF,  # without the size and the direction of the argument
    error=errno.ENOTTY,
)

OPEN_FLAGS = (
    held("Files in memory lack it before Linux 6.6.", "O_DIRECT={O_DIRECT}".format_map(PROCESSOR.open_flags)),
    on_a_machine(
        "The disk follows them.",
        """O_ACCMODE=3 O_CREAT=0x40 O_EXCL=0x80 O_TRUNC=0x200 O_APPEND=0x400 O_DSYNC=0x1000 O_NOFOLLOW={O_NOFOLLOW}
        O_SYNC=0x100000 O_PATH=0x200000""".format_map(PROCESSOR.open_flags),
    ),
    passes(
        "They make nothing durable, and give no file a name.",
        """O_NOCTTY=0x100 O_NONBLOCK=0x800 O_ASYNC=0x2000 O_NOATIME=0x40000 O_CLOEXEC=0x80000 O_TMPFILE=0x400000
        O_LARGEFILE={O_LARGEFILE} O_DIRECTORY={O_DIRECTORY}""".format_map(PROCESSOR.open_flags),
    ),
)
TRANSFER_FLAGS = (
    on_a_machine("The disk follows them.", "RWF_DSYNC=2 RWF_SYNC=4 RWF_APPEND=0x10"),
    passes("They change only the real speed.", "RWF_HIPRI=1 RWF_NOWAIT=8"),
    absent("A file in memory is its own cache.", "RWF_DONTCACHE=0x80", errno.EOPNOTSUPP),
    absent("The disk may tear any write.", "RWF_ATOMIC=0x40", errno.EOPNOTSUPP),
)
RENAME = Flags(
    4,
    on_a_machine("The disk follows them.", "RENAME_NOREPLACE=1 RENAME_EXCHANGE=2"),
    absent("It would make a name that the disk does not see.", "RENAME_WHITEOUT=4", errno.EINVAL),
)

BY_FLAG: dict[int, Flags | Operations] = {
    Call.FUTEX: FUTEX,
    Call.CLONE: CLONE,
    Call.UNSHARE: UNSHARE,
    Call.WAIT4: Flags(2, *WAIT_OPTIONS),
    Call.WAITID: Flags(3, *WAIT_OPTIONS),
    Call.PRCTL: PRCTL,
    Call.ARCH_PRCTL: ARCH_PRCTL,
    Call.MMAP: MMAP,
    Call.MADVISE: MADVISE,
    Call.FCNTL: FCNTL,
    Call.IOCTL: IOCTL,
    Call.OPEN: Flags(1, *OPEN_FLAGS),
    Call.OPENAT: Flags(2, *OPEN_FLAGS),
    Call.PREADV2: Flags(5, *TRANSFER_FLAGS, error=errno.EOPNOTSUPP),
    Call.PWRITEV2: Flags(
        5, *TRANSFER_FLAGS, held("Linux lacks it before 6.9.", "RWF_NOAPPEND=0x20"), error=errno.EOPNOTSUPP
    ),
    Call.MEMFD_CREATE: Flags(
        1,
        passes("They are the kernel's matter.", "MFD_CLOEXEC=1 MFD_ALLOW_SEALING=2"),
        absent("The result would depend on the real machine's pool of huge pages.", "MFD_HUGETLB=4", errno.EINVAL),
        absent(TOO_NEW, "MFD_NOEXEC_SEAL=8 MFD_EXEC=0x10", errno.EINVAL),
    ),
    Call.RENAMEAT2: RENAME,
    Call.MSYNC: Flags(
        2, on_a_machine("It is a sync.", "MS_SYNC=4"), passes("They do nothing.", "MS_ASYNC=1 MS_INVALIDATE=2")
    ),
    Call.CLOSE_RANGE: Flags(
        2,
        passes("It closes nothing now.", "CLOSE_RANGE_CLOEXEC=4"),
        absent("We keep one table of descriptors for a process.", "CLOSE_RANGE_UNSHARE=2", errno.EINVAL),
    ),
    Call.GETRANDOM: Flags(2, held("Our bytes are always there.", "GRND_NONBLOCK=1 GRND_RANDOM=2 GRND_INSECURE=4")),
    Call.PIDFD_OPEN: Flags(
        1,
        passes("Our handler of waitid heeds it.", "PIDFD_NONBLOCK=0x800"),
        absent("We take each pidfd for that of a process.", "PIDFD_THREAD=0x80", errno.EINVAL),
    ),
    Call.PIDFD_SEND_SIGNAL: Flags(3, absent("We signal only the process.", "PIDFD_SIGNAL_*=7", errno.EINVAL)),
    Call.TIMERFD_CREATE: Flags(1, held("They are emulated.", "TFD_NONBLOCK=0x800 TFD_CLOEXEC=0x80000")),
    Call.TIMERFD_SETTIME: Flags(
        1,
        held("It is emulated.", "TFD_TIMER_ABSTIME=1"),
        absent("A skew does not cancel a timer.", "TFD_TIMER_CANCEL_ON_SET=2", errno.EINVAL),
    ),
}
