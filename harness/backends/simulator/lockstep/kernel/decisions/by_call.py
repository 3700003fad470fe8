"""The decision for each system call.  `by_flag.py` makes exceptions for some of their flags."""

from __future__ import annotations

import errno

from harness.backends.processors import PROCESSOR
from harness.backends.simulator.lockstep.kernel.abi import NUMBERS, Call
from harness.backends.simulator.lockstep.kernel.decisions.rows import absent, held, on_a_machine, passes, refused

if "arch_prctl" in PROCESSOR.calls:
    _SET_TID_ADDRESS = passes("It sets the caller's state.", "set_tid_address")
else:
    _SET_TID_ADDRESS = held("A new program of musl stands still in it, as elsewhere in arch_prctl.", "set_tid_address")

ROWS = (
    # Time
    held("They wait, or let others run.", "nanosleep clock_nanosleep sched_yield pause futex"),
    held("They would tell the real time.", "clock_gettime gettimeofday time times getrusage sysinfo"),
    held("Our clock's code makes it after many readings.", "tuxcall"),
    held(
        "Timers run in virtual time.",
        """alarm getitimer setitimer timer_create timer_settime timer_gettime timer_getoverrun timer_delete
        timerfd_create timerfd_settime timerfd_gettime""",
    ),
    passes("Its answer is a constant.", "clock_getres"),
    absent("They would set the clock of the real machine.", "settimeofday clock_settime", errno.EPERM),
    absent("They would tell or steer the clock of the real machine.", "adjtimex clock_adjtime"),
    absent("Libraries fall back on futex.", "futex_waitv futex_wake futex_wait futex_requeue"),
    # Threads and processes
    held("We follow each birth and end.", "clone fork vfork execve execveat exit exit_group wait4 waitid"),
    held("A new thread or program stands still in one of them.", "arch_prctl gettid rt_sigprocmask set_robust_list"),
    _SET_TID_ADDRESS,
    held("They would tell real facts.", "getrandom sched_getaffinity sched_setaffinity getcpu uname"),
    passes(
        "They tell or set the ids and rights of a process, which repeat.",
        "getpid getppid getpgid getpgrp setpgid getsid setsid capget capset",
    ),
    on_a_machine(
        "In a container, users and owners are pretended, and we follow a change of the root.",
        """getuid geteuid getgid getegid getresuid getresgid getgroups setuid setgid setreuid setregid setresuid
        setresgid setfsuid setfsgid setgroups chown fchown lchown fchownat chroot""",
    ),
    passes(
        "They tell or set the state of the caller or of a relative, and return at once.",
        """prctl personality unshare getrlimit setrlimit prlimit64 get_robust_list set_thread_area
        get_thread_area modify_ldt kcmp pidfd_open pidfd_getfd process_vm_readv process_vm_writev""",
    ),
    passes("It can only forbid more.", "seccomp"),
    absent("Each kernel has other rules, or none.", "landlock_create_ruleset landlock_add_rule landlock_restrict_self"),
    passes(
        "One thread runs at a time, so priorities change nothing.",
        """getpriority setpriority ioprio_get ioprio_set sched_getparam sched_setparam sched_getscheduler
        sched_setscheduler sched_getattr sched_setattr sched_get_priority_max sched_get_priority_min
        sched_rr_get_interval""",
    ),
    absent("Its flags lie in memory, and libraries fall back on clone.", "clone3"),
    absent("The kernel would write the real processor's number into the program's memory.", "rseq"),
    refused("ptrace", "ptrace"),
    # Signals
    held(
        "We end the wait of the thread that gets the signal.",
        "kill tkill tgkill rt_sigqueueinfo rt_tgsigqueueinfo pidfd_send_signal mq_notify",
    ),
    held("They wait for a signal, or prepare such a wait.", "rt_sigsuspend rt_sigtimedwait signalfd signalfd4"),
    passes("Handlers stay real.", "rt_sigaction rt_sigpending rt_sigreturn sigaltstack restart_syscall"),
    # Memory
    passes(
        "They act at once on the caller's memory.",
        """brk munmap mremap mprotect madvise mincore mlock mlock2 munlock mlockall munlockall membarrier
        pkey_alloc pkey_free pkey_mprotect memfd_create shmget shmat shmdt shmctl""",
    ),
    passes(
        "The place of a page changes only the speed.",
        "mbind get_mempolicy set_mempolicy set_mempolicy_home_node migrate_pages move_pages",
    ),
    absent("A thread would wait in a page fault, which is no call.", "userfaultfd"),
    absent("We could not read the arguments in such memory.", "memfd_secret"),
    # Descriptors
    held("They can wait for a pipe, a socket or a lock.", "read readv write writev flock"),
    held("They wait for several descriptors.", "poll ppoll select pselect6 epoll_wait epoll_pwait epoll_pwait2"),
    held("We must close our copy too.", "close close_range dup2 dup3"),
    passes(
        "They make or change a real descriptor, whose readiness we can poll.",
        """dup fcntl pipe pipe2 socketpair eventfd eventfd2 epoll_create epoll_create1 epoll_ctl inotify_init
        inotify_init1 inotify_add_watch inotify_rm_watch""",
    ),
    passes(
        "They seldom block, and the watchdog refuses a program in which one does.",
        "tee vmsplice semop semtimedop msgsnd msgrcv mq_timedsend mq_timedreceive",
    ),
    passes("They manage queues and semaphores.", "semget semctl msgget msgctl mq_open mq_unlink mq_getsetattr"),
    absent(
        "The kernel would read, write and sync in real time, behind our back.  Programs fall back on threads.",
        "io_uring_setup io_uring_enter io_uring_register",
    ),
    held(
        "A server's disk carries out their requests.  A program without a simulated disk finds them absent.",
        "io_setup io_destroy io_submit io_cancel io_getevents io_pgetevents",
    ),
    # Sockets
    held("They can wait for a socket.", "accept accept4 recvfrom recvmsg sendto sendmsg"),
    on_a_machine(
        "TCP and UDP are simulated.",
        "socket bind listen connect shutdown getsockname getpeername getsockopt setsockopt recvmmsg sendmmsg",
    ),
    on_a_machine("They may concern a simulated socket.", "ioctl preadv2"),
    # Files
    on_a_machine("They make data durable, or would take real memory.", "fsync fdatasync sync syncfs msync fallocate"),
    on_a_machine("Some files of /proc and /sys are made up, and the disk notes a new name.", "open openat"),
    on_a_machine(
        "They set the time of a file, and a power loss may undo them.  Some also serve sockets.",
        "pwrite64 pwritev pwritev2 sendfile splice copy_file_range truncate ftruncate mmap",
    ),
    on_a_machine(
        "They set the time of a directory, and a power loss may undo them.",
        """creat openat2 mkdir mkdirat rmdir link linkat symlink symlinkat unlink unlinkat rename renameat
        renameat2""",
    ),
    on_a_machine(
        "A server gets no real times, devices or free space.", "stat fstat lstat newfstatat statx statfs fstatfs"
    ),
    on_a_machine("The seed draws the order of a server's listings.", "getdents getdents64"),
    on_a_machine("A server's home must not show its links to the real one.", "readlink readlinkat"),
    passes("They only look, and a file never blocks for long.", "pread64 preadv lseek access faccessat faccessat2"),
    passes("It promises nothing durable.", "sync_file_range"),
    on_a_machine("They make named pipes, whose `open` can wait.", "mknod mknodat"),
    passes("A power loss keeps the rights of a file.", "chmod fchmod fchmodat"),
    on_a_machine("They may give a file the present time.", "utime utimes futimesat utimensat"),
    on_a_machine(
        "Files in memory lack a user's attributes before Linux 6.6.",
        """getxattr lgetxattr fgetxattr listxattr llistxattr flistxattr setxattr lsetxattr fsetxattr removexattr
        lremovexattr fremovexattr""",
    ),
    passes("They are hints, or the caller's state.", "fadvise64 readahead getcwd chdir fchdir umask"),
    absent("They open a file in a way that the disk does not see.", "name_to_handle_at open_by_handle_at"),
    # The real machine
    absent(
        "They would change the real machine, or what the harness has prepared.",
        """mount umount2 pivot_root setns sethostname setdomainname swapon swapoff reboot acct syslog vhangup iopl
        ioperm init_module finit_module delete_module kexec_load kexec_file_load""",
        errno.EPERM,
    ),
    absent(
        "They show the real machine, and many kernels are built without them.",
        """bpf perf_event_open fanotify_init fanotify_mark add_key request_key keyctl quotactl quotactl_fd cachestat
        lsm_get_self_attr lsm_set_self_attr lsm_list_modules""",
    ),
    absent(
        "They are new, and programs still know the older way.",
        """open_tree open_tree_attr move_mount fsopen fsconfig fsmount fspick mount_setattr statmount listmount
        setxattrat getxattrat listxattrat removexattrat process_madvise process_mrelease uretprobe fchmodat2 mseal
        map_shadow_stack""",
    ),
    absent(
        "They are obsolete, or Linux has never had them.",
        """uselib ustat sysfs sysctl create_module get_kernel_syms query_module nfsservctl getpmsg putpmsg afs_syscall
        security vserver lookup_dcookie epoll_ctl_old epoll_wait_old remap_file_pages""",
    ),
)

BY_CALL = {NUMBERS[name]: row for row in ROWS for name in row.names.split()}
UNKNOWN = absent("The table lacks it.", "")

ABSENT_UNSEEN = (Call.RSEQ, Call.CLONE3)
"""The C library tries these for each thread, and does without them.  So they fail in the filter, and are not kept."""
