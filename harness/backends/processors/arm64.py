"""Linux on arm64.

It lacks the old system calls that have a successor, such as `open` and `fork`.  Each instruction has four bytes.
"""

from __future__ import annotations

import re
import struct
from collections.abc import Mapping

from harness.backends.processors.processor import CounterCode, GoCode, Processor, Stat, numbered_calls

CALLS = """
    io_setup=0 io_destroy=1 io_submit=2 io_cancel=3 io_getevents=4 setxattr=5 lsetxattr=6 fsetxattr=7 getxattr=8
    lgetxattr=9 fgetxattr=10 listxattr=11 llistxattr=12 flistxattr=13 removexattr=14 lremovexattr=15 fremovexattr=16
    getcwd=17 lookup_dcookie=18 eventfd2=19 epoll_create1=20 epoll_ctl=21 epoll_pwait=22 dup=23 dup3=24 fcntl=25
    inotify_init1=26 inotify_add_watch=27 inotify_rm_watch=28 ioctl=29 ioprio_set=30 ioprio_get=31 flock=32
    mknodat=33 mkdirat=34 unlinkat=35 symlinkat=36 linkat=37 renameat=38 umount2=39 mount=40 pivot_root=41
    nfsservctl=42 statfs=43 fstatfs=44 truncate=45 ftruncate=46 fallocate=47 faccessat=48 chdir=49 fchdir=50
    chroot=51 fchmod=52 fchmodat=53 fchownat=54 fchown=55 openat=56 close=57 vhangup=58 pipe2=59 quotactl=60
    getdents64=61 lseek=62 read=63 write=64 readv=65 writev=66 pread64=67 pwrite64=68 preadv=69 pwritev=70
    sendfile=71 pselect6=72 ppoll=73 signalfd4=74 vmsplice=75 splice=76 tee=77 readlinkat=78 newfstatat=79 fstat=80
    sync=81 fsync=82 fdatasync=83 sync_file_range=84 timerfd_create=85 timerfd_settime=86 timerfd_gettime=87
    utimensat=88 acct=89 capget=90 capset=91 personality=92 exit=93 exit_group=94 waitid=95 set_tid_address=96
    unshare=97 futex=98 set_robust_list=99 get_robust_list=100 nanosleep=101 getitimer=102 setitimer=103
    kexec_load=104 init_module=105 delete_module=106 timer_create=107 timer_gettime=108 timer_getoverrun=109
    timer_settime=110 timer_delete=111 clock_settime=112 clock_gettime=113 clock_getres=114 clock_nanosleep=115
    syslog=116 ptrace=117 sched_setparam=118 sched_setscheduler=119 sched_getscheduler=120 sched_getparam=121
    sched_setaffinity=122 sched_getaffinity=123 sched_yield=124 sched_get_priority_max=125
    sched_get_priority_min=126 sched_rr_get_interval=127 restart_syscall=128 kill=129 tkill=130 tgkill=131
    sigaltstack=132 rt_sigsuspend=133 rt_sigaction=134 rt_sigprocmask=135 rt_sigpending=136 rt_sigtimedwait=137
    rt_sigqueueinfo=138 rt_sigreturn=139 setpriority=140 getpriority=141 reboot=142 setregid=143 setgid=144
    setreuid=145 setuid=146 setresuid=147 getresuid=148 setresgid=149 getresgid=150 setfsuid=151 setfsgid=152
    times=153 setpgid=154 getpgid=155 getsid=156 setsid=157 getgroups=158 setgroups=159 uname=160 sethostname=161
    setdomainname=162 getrlimit=163 setrlimit=164 getrusage=165 umask=166 prctl=167 getcpu=168 gettimeofday=169
    settimeofday=170 adjtimex=171 getpid=172 getppid=173 getuid=174 geteuid=175 getgid=176 getegid=177 gettid=178
    sysinfo=179 mq_open=180 mq_unlink=181 mq_timedsend=182 mq_timedreceive=183 mq_notify=184 mq_getsetattr=185
    msgget=186 msgctl=187 msgrcv=188 msgsnd=189 semget=190 semctl=191 semtimedop=192 semop=193 shmget=194 shmctl=195
    shmat=196 shmdt=197 socket=198 socketpair=199 bind=200 listen=201 accept=202 connect=203 getsockname=204
    getpeername=205 sendto=206 recvfrom=207 setsockopt=208 getsockopt=209 shutdown=210 sendmsg=211 recvmsg=212
    readahead=213 brk=214 munmap=215 mremap=216 add_key=217 request_key=218 keyctl=219 clone=220 execve=221 mmap=222
    fadvise64=223 swapon=224 swapoff=225 mprotect=226 msync=227 mlock=228 munlock=229 mlockall=230 munlockall=231
    mincore=232 madvise=233 remap_file_pages=234 mbind=235 get_mempolicy=236 set_mempolicy=237 migrate_pages=238
    move_pages=239 rt_tgsigqueueinfo=240 perf_event_open=241 accept4=242 recvmmsg=243 tuxcall=250 wait4=260
    prlimit64=261 fanotify_init=262 fanotify_mark=263 name_to_handle_at=264 open_by_handle_at=265 clock_adjtime=266
    syncfs=267 setns=268 sendmmsg=269 process_vm_readv=270 process_vm_writev=271 kcmp=272 finit_module=273
    sched_setattr=274 sched_getattr=275 renameat2=276 seccomp=277 getrandom=278 memfd_create=279 bpf=280
    execveat=281 userfaultfd=282 membarrier=283 mlock2=284 copy_file_range=285 preadv2=286 pwritev2=287
    pkey_mprotect=288 pkey_alloc=289 pkey_free=290 statx=291 io_pgetevents=292 rseq=293 kexec_file_load=294
"""
STAT = struct.Struct("<QQIIIIQ8xqi4xq6q8x")
CPU_INFO = (
    "processor\t: 0\nBogoMIPS\t: 2000.00\nFeatures\t: fp asimd\nCPU implementer\t: 0x41\nCPU architecture: 8\n"
    "CPU variant\t: 0x0\nCPU part\t: 0xd0c\nCPU revision\t: 0\n\n"
)
SMAPS = "00010000-1000000000000 rw-p 00000000 00:00 0\nShared_Dirty:          4 kB\n"
"""Redis starts only if a page that it has written is dirty after a fork, because kernels before 5.10 could lose it."""

# The virtual clocks.  DATA of `clock_code.py` lies in front of them.
TICK = bytes.fromhex(  # stores the new time plus x12 at x1, with its fraction in units of x13 nanoseconds
    "8affff58 490140f9"  # ldr x10, the address in DATA; ldr x9, [x10]
    "29e94391 29050091 490100f9"  # add x9, x9, TICK_NS << READINGS_BITS; add x9, x9, 1; str x9, [x10]
    "3f2540f2 c1000054"  # tst x9, the READINGS_BITS; b.ne over the next two lines
    "eb0300aa 481f80d2 010000d4"  # mov x11, x0; mov x8, TUXCALL; svc 0
    "e0030baa 490140f9"  # mov x0, x11; ldr x9, [x10]
    "29fd4ad3 29010c8b"  # lsr x9, x9, READINGS_BITS; add x9, x9, x12
    "0a4099d2 4a73a7f2"  # mov x10, 10**9
    "2b09ca9a 69a50a9b"  # udiv x11, x9, x10; msub x9, x11, x10, x9
    "2909cd9a 2b2400a9"  # udiv x9, x9, x13; stp x11, x9, [x1]
    "000080d2 c0035fd6"  # end: mov x0, 0; ret
)
CLOCK_GETTIME = bytes.fromhex(  # (w0: which clock, x1: seconds and nanoseconds)
    "1f2c0071 68010054"  # cmp w0, 11; b.hi held
    "89818052"  # mov w9, the bits 2, 3, 10: the clocks of processor time, and an unused number
    "2925c01a 09010037"  # lsr w9, w9, w0; tbnz w9, 0, held
    "2d0080d2 0c0080d2"  # mov x13, 1; mov x12, 0
    "29248152"  # mov w9, the bits 0, 5, 8, 11: the wall clocks
    "2925c01a 29fc0736"  # lsr w9, w9, w0; tbz w9, 0, TICK
    "ccfbff58 dfffff17"  # ldr x12, the offset in DATA; b TICK
    "280e80d2 010000d4 c0035fd6"  # held: mov x8, 113; svc 0; ret
)
GETTIMEOFDAY = bytes.fromhex(  # (x0: seconds and microseconds, or null; x1: the time zone, or null)
    "410000b4 3f0000f9"  # cbz x1, over the next; str xzr, [x1]
    "a0fdffb4"  # cbz x0, the end of TICK
    "e10300aa 0d7d80d2"  # mov x1, x0; mov x13, 1000
    "8cfaff58 d5ffff17"  # ldr x12, the offset in DATA; b TICK
)
GETRANDOM = bytes.fromhex("a0048092 c0035fd6")  # mov x0, -ENOSYS; ret.  The caller then makes the held call.

# The skewed clocks.  DATA of `vdso_clock.py` lies in front of them.
SKEWED_CLOCK_GETTIME = bytes.fromhex(  # (w0: which clock, x1: seconds and nanoseconds)
    "e903002a 280e80d2 010000d4 a00200b5"  # mov w9, w0; mov x8, 113; svc 0; cbnz x0, end
    "3f2d0071 68020054"  # cmp w9, 11; b.hi end
    "2a248152"  # mov w10, the bits 0, 5, 8, 11: the wall clocks
    "4a25c91a 0a020036"  # lsr w10, w10, w9; tbz w10, 0, end
    "2d0080d2"  # mov x13, 1: the unit of the fraction, in nanoseconds
    "0a4099d2 4a73a7f2"  # shift: mov x10, 10**9
    "2b2440a9 297d0d9b 69250a9b"  # ldp x11, x9, [x1]; mul x9, x9, x13; madd x9, x11, x10, x9
    "6bfdff10 6c014039 6c696cf8"  # adr x11, DATA; ldrb w12, [x11]; ldr x12, [x11, x12]
    "29010cab 29519f9a"  # adds x9, x9, x12; csel x9, x9, xzr, pl: Linux has no time before 1970
    "2b09ca9a 69a50a9b"  # udiv x11, x9, x10; msub x9, x11, x10, x9
    "2909cd9a 2b2400a9"  # udiv x9, x9, x13; stp x11, x9, [x1]
    "c0035fd6"  # end: ret
)
SKEWED_GETTIMEOFDAY = bytes.fromhex(  # (x0: seconds and microseconds, or null; x1: the time zone, or null)
    "e90300aa 281580d2 010000d4"  # mov x9, x0; mov x8, 169; svc 0
    "80ffffb5 69ffffb4"  # cbnz x0, end; cbz x9, end
    "e10309aa 0d7d80d2 eaffff17"  # mov x1, x9; mov x13, 1000; b shift
)

SWEEPERS_TEST = re.compile(
    rb"\xdf\x88"  # the end of: ldar state.  Its lower bits count the sweeping threads
    rb"(?:.\x00\xb0\x52|.\x83\x61\xb2|.\x03\x01\x32)"  # mov DRAINED, in one of three ways
    rb"...\x6b"  # cmp state, DRAINED
    rb"(?P<place>[\x01\x21\x41\x61\x81\xa1\xc1\xe1])..\x54"  # b.ne again
    rb".\x03\x40\xb2"  # mov 1
    rb"...[\x90\xb0\xd0\xf0](?:...\x91)?...\x39",  # adrp; perhaps add; strb [sweep.parked]
    re.DOTALL,
)
"""As Go has compiled it since version 1.18."""
ENDS_WITH_A_CALL = re.compile(rb"([\x94-\x97]|\x3f\xd6)\Z")  # bl, or blr

# Instructions whose registers and distances are still 0.
WORD = struct.Struct("<I")
BRANCH, BRANCH_REACH = 0x14000000, 1 << 27
LANDING = 0xD503245F  # bti c
READ_RATE = 0xD53BE000  # mrs x0, CNTFRQ_EL0
LOAD, STORE, LOAD_NEARBY = 0xF9400000, 0xF9000000, 0x58000000
PUSH, POP = 0xF81E0FE0, 0xF84207E0  # they move the stack by 32 bytes, because Go keeps a word below its end
ADD_A_TICK, DROP_THE_READINGS = 0x9143E800, 0xD34AFC00  # as in TICK
REGISTER_BITS, CONDITION_BITS, BELOW = 0x1F, 0x0F, 3
READING = re.compile(rb"\xe0\x3b\xd5(?<=[\x00-\x1e\x40-\x5e\xc0-\xde]...)", re.DOTALL)
"""The last three bytes of an `mrs` from CNTFRQ_EL0, CNTVCT_EL0 or CNTVCTSS_EL0.  A search for these is fast."""
CONSTANT = struct.Struct("<Q")


def _pack_stat(stat: Stat) -> bytes:
    head = (stat.device, stat.inode, stat.mode, stat.links, stat.user, stat.group, stat.special_device)
    return STAT.pack(*head, stat.size, stat.block_bytes, stat.blocks, *stat.times)


def _branch(distance: int) -> bytes:
    return WORD.pack(BRANCH | distance % (2 * BRANCH_REACH) // WORD.size)


def _jump(distance: int, function_bytes: int) -> bytes:
    """A kernel may demand a landing instruction for calls by a pointer.  Then no function has only one instruction."""
    if function_bytes <= WORD.size:
        return _branch(distance)
    return WORD.pack(LANDING) + _branch(distance - WORD.size)


def _find_readings(code: bytes) -> dict[int, bytes]:
    offsets = (match.end() - WORD.size for match in READING.finditer(code))
    return {offset: code[offset : offset + WORD.size] for offset in offsets if offset % WORD.size == 0}


def _redirect(readings: Mapping[int, bytes], room: range, clock_at: int) -> dict[int, bytes]:
    """The room gets two constants, and for each reading some code that branches back."""
    start = room.start + -room.start % CONSTANT.size
    code = CONSTANT.pack(clock_at) + CONSTANT.pack(10**9)
    branches = {}
    for offset, instruction in readings.items():
        branches[offset] = _branch(start + len(code) - offset)
        code += _in_place_of(instruction, constants_at=-len(code))
        code += _branch(offset + WORD.size - start - len(code))
    if start + len(code) > room.stop or room.stop - min(readings) >= BRANCH_REACH:
        return {}
    return {start: code, **branches}


def _in_place_of(instruction: bytes, constants_at: int) -> bytes:
    """The code changes no flag, and no register but that of the result."""
    (word,) = WORD.unpack(instruction)
    result = word & REGISTER_BITS
    if word - result == READ_RATE:
        return WORD.pack(_load_nearby(result, constants_at + CONSTANT.size))
    address = 1 if result == 0 else 0
    words = (
        PUSH | address,
        _load_nearby(address, constants_at - WORD.size),
        LOAD | address << 5 | result,
        ADD_A_TICK | result << 5 | result,
        STORE | address << 5 | result,
        DROP_THE_READINGS | result << 5 | result,
        POP | address,
    )
    return b"".join(map(WORD.pack, words))


def _load_nearby(register: int, distance: int) -> int:
    return LOAD_NEARBY | (distance // WORD.size & 0x7FFFF) << 5 | register


ARM64 = Processor(
    name="arm64",
    audit_arch=0xC00000B7,
    calls=numbered_calls(CALLS),
    open_flags={"O_DIRECTORY": 0x4000, "O_NOFOLLOW": 0x8000, "O_DIRECT": 0x10000, "O_LARGEFILE": 0x20000},
    own_prctls="PR_SVE_*_VL=50-51 PR_PAC_RESET_KEYS=54 PR_GET_TAGGED_ADDR_CTRL=56 PR_PAC_*_KEYS=60-61 PR_SME_*=63-64",
    pack_stat=_pack_stat,
    cpu_info=CPU_INFO,
    smaps=SMAPS,
    vdso_prefix="__kernel_",
    jump=_jump,
    virtual_clocks={"tick": TICK, "clock_gettime": CLOCK_GETTIME, "gettimeofday": GETTIMEOFDAY, "getrandom": GETRANDOM},
    skewed_clocks={"clock_gettime": SKEWED_CLOCK_GETTIME, "gettimeofday": SKEWED_GETTIMEOFDAY},
    go=GoCode(SWEEPERS_TEST, jump_if_below=lambda first: first & ~CONDITION_BITS | BELOW),
    counter=CounterCode(_find_readings, _redirect),
    ends_with_a_call=ENDS_WITH_A_CALL,
    parking_call_at=None,  # a single step between LDXR and STXR makes the store fail, so stepping changes the program
)
