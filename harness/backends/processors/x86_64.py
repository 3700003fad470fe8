"""Linux on x86-64."""

from __future__ import annotations

import re
import struct

from harness.backends.processors.processor import GoCode, Processor, Stat, numbered_calls

CALLS = """
    read=0 write=1 open=2 close=3 stat=4 fstat=5 lstat=6 poll=7 lseek=8 mmap=9 mprotect=10 munmap=11 brk=12
    rt_sigaction=13 rt_sigprocmask=14 rt_sigreturn=15 ioctl=16 pread64=17 pwrite64=18 readv=19 writev=20 access=21
    pipe=22 select=23 sched_yield=24 mremap=25 msync=26 mincore=27 madvise=28 shmget=29 shmat=30 shmctl=31 dup=32
    dup2=33 pause=34 nanosleep=35 getitimer=36 alarm=37 setitimer=38 getpid=39 sendfile=40 socket=41 connect=42
    accept=43 sendto=44 recvfrom=45 sendmsg=46 recvmsg=47 shutdown=48 bind=49 listen=50 getsockname=51
    getpeername=52 socketpair=53 setsockopt=54 getsockopt=55 clone=56 fork=57 vfork=58 execve=59 exit=60 wait4=61
    kill=62 uname=63 semget=64 semop=65 semctl=66 shmdt=67 msgget=68 msgsnd=69 msgrcv=70 msgctl=71 fcntl=72 flock=73
    fsync=74 fdatasync=75 truncate=76 ftruncate=77 getdents=78 getcwd=79 chdir=80 fchdir=81 rename=82 mkdir=83
    rmdir=84 creat=85 link=86 unlink=87 symlink=88 readlink=89 chmod=90 fchmod=91 chown=92 fchown=93 lchown=94
    umask=95 gettimeofday=96 getrlimit=97 getrusage=98 sysinfo=99 times=100 ptrace=101 getuid=102 syslog=103
    getgid=104 setuid=105 setgid=106 geteuid=107 getegid=108 setpgid=109 getppid=110 getpgrp=111 setsid=112
    setreuid=113 setregid=114 getgroups=115 setgroups=116 setresuid=117 getresuid=118 setresgid=119 getresgid=120
    getpgid=121 setfsuid=122 setfsgid=123 getsid=124 capget=125 capset=126 rt_sigpending=127 rt_sigtimedwait=128
    rt_sigqueueinfo=129 rt_sigsuspend=130 sigaltstack=131 utime=132 mknod=133 uselib=134 personality=135 ustat=136
    statfs=137 fstatfs=138 sysfs=139 getpriority=140 setpriority=141 sched_setparam=142 sched_getparam=143
    sched_setscheduler=144 sched_getscheduler=145 sched_get_priority_max=146 sched_get_priority_min=147
    sched_rr_get_interval=148 mlock=149 munlock=150 mlockall=151 munlockall=152 vhangup=153 modify_ldt=154
    pivot_root=155 sysctl=156 prctl=157 arch_prctl=158 adjtimex=159 setrlimit=160 chroot=161 sync=162 acct=163
    settimeofday=164 mount=165 umount2=166 swapon=167 swapoff=168 reboot=169 sethostname=170 setdomainname=171
    iopl=172 ioperm=173 create_module=174 init_module=175 delete_module=176 get_kernel_syms=177 query_module=178
    quotactl=179 nfsservctl=180 getpmsg=181 putpmsg=182 afs_syscall=183 tuxcall=184 security=185 gettid=186
    readahead=187 setxattr=188 lsetxattr=189 fsetxattr=190 getxattr=191 lgetxattr=192 fgetxattr=193 listxattr=194
    llistxattr=195 flistxattr=196 removexattr=197 lremovexattr=198 fremovexattr=199 tkill=200 time=201 futex=202
    sched_setaffinity=203 sched_getaffinity=204 set_thread_area=205 io_setup=206 io_destroy=207 io_getevents=208
    io_submit=209 io_cancel=210 get_thread_area=211 lookup_dcookie=212 epoll_create=213 epoll_ctl_old=214
    epoll_wait_old=215 remap_file_pages=216 getdents64=217 set_tid_address=218 restart_syscall=219 semtimedop=220
    fadvise64=221 timer_create=222 timer_settime=223 timer_gettime=224 timer_getoverrun=225 timer_delete=226
    clock_settime=227 clock_gettime=228 clock_getres=229 clock_nanosleep=230 exit_group=231 epoll_wait=232
    epoll_ctl=233 tgkill=234 utimes=235 vserver=236 mbind=237 set_mempolicy=238 get_mempolicy=239 mq_open=240
    mq_unlink=241 mq_timedsend=242 mq_timedreceive=243 mq_notify=244 mq_getsetattr=245 kexec_load=246 waitid=247
    add_key=248 request_key=249 keyctl=250 ioprio_set=251 ioprio_get=252 inotify_init=253 inotify_add_watch=254
    inotify_rm_watch=255 migrate_pages=256 openat=257 mkdirat=258 mknodat=259 fchownat=260 futimesat=261
    newfstatat=262 unlinkat=263 renameat=264 linkat=265 symlinkat=266 readlinkat=267 fchmodat=268 faccessat=269
    pselect6=270 ppoll=271 unshare=272 set_robust_list=273 get_robust_list=274 splice=275 tee=276
    sync_file_range=277 vmsplice=278 move_pages=279 utimensat=280 epoll_pwait=281 signalfd=282 timerfd_create=283
    eventfd=284 fallocate=285 timerfd_settime=286 timerfd_gettime=287 accept4=288 signalfd4=289 eventfd2=290
    epoll_create1=291 dup3=292 pipe2=293 inotify_init1=294 preadv=295 pwritev=296 rt_tgsigqueueinfo=297
    perf_event_open=298 recvmmsg=299 fanotify_init=300 fanotify_mark=301 prlimit64=302 name_to_handle_at=303
    open_by_handle_at=304 clock_adjtime=305 syncfs=306 sendmmsg=307 setns=308 getcpu=309 process_vm_readv=310
    process_vm_writev=311 kcmp=312 finit_module=313 sched_setattr=314 sched_getattr=315 renameat2=316 seccomp=317
    getrandom=318 memfd_create=319 kexec_file_load=320 bpf=321 execveat=322 userfaultfd=323 membarrier=324
    mlock2=325 copy_file_range=326 preadv2=327 pwritev2=328 pkey_mprotect=329 pkey_alloc=330 pkey_free=331 statx=332
    io_pgetevents=333 rseq=334 uretprobe=335
"""
STAT = struct.Struct("<QQQIII4xQqqq6q24x")

# The virtual clocks.  DATA of `clock_code.py` lies in front of them.
TICK = bytes.fromhex(  # returns the new time in rax
    "488b0de9ffffff"  # mov rcx, [the address in DATA]
    "48810101a00f00"  # add qword [rcx], (TICK_NS << READINGS_BITS) + 1
    "66f701ff03 7509"  # test word [rcx], the READINGS_BITS; jnz over the next line
    "51 b8b8000000 0f05 59"  # push rcx; mov eax, TUXCALL; syscall; pop rcx
    "488b01 48c1e80a c3"  # mov rax, [rcx]; shr rax, READINGS_BITS; ret
)
SPLIT = bytes.fromhex(  # makes seconds in rax and nanoseconds in rdx out of rax
    "31d2 b900ca9a3b 48f7f1 c3"  # xor edx, edx; mov ecx, 10**9; div rcx; ret
)
CLOCK_GETTIME = bytes.fromhex(  # (edi: which clock, rsi: seconds and nanoseconds)
    "83ff0b 772f"  # cmp edi, 11; ja held
    "b90c040000"  # mov ecx, the bits 2, 3, 10: the clocks of processor time, and an unused number
    "0fa3f9 7225"  # bt ecx, edi; jc held
    "e8bbffffff"  # call TICK
    "b921090000"  # mov ecx, the bits 0, 5, 8, 11: the wall clocks
    "0fa3f9 7307"  # bt ecx, edi; jnc over the next
    "480305a2ffffff"  # add rax, [the offset in DATA]
    "e8cbffffff"  # call SPLIT
    "488906 48895608 31c0 c3"  # mov [rsi], rax; mov [rsi + 8], rdx; xor eax, eax; ret
    "b8e4000000 0f05 c3"  # held: mov eax, 228; syscall; ret
)
GETTIMEOFDAY = bytes.fromhex(  # (rdi: seconds and microseconds, or null; rsi: the time zone, or null)
    "4885f6 7404 48832600"  # test rsi, rsi; jz over the next; and qword [rsi], 0
    "4885ff 7423"  # test rdi, rdi; jz end
    "e880ffffff 48030571ffffff e89affffff"  # call TICK; add rax, [the offset in DATA]; call SPLIT
    "488907 89d0"  # mov [rdi], rax; mov eax, edx
    "31d2 b9e8030000 f7f1 48894708"  # xor edx, edx; mov ecx, 1000; div ecx; mov [rdi + 8], rax
    "31c0 c3"  # end: xor eax, eax; ret
)
TIME = bytes.fromhex(  # (rdi: a second place for the result, or null)
    "e85affffff 4803054bffffff e874ffffff"  # call TICK; add rax, [the offset in DATA]; call SPLIT
    "4885ff 7403 488907 c3"  # test rdi, rdi; jz over the next; mov [rdi], rax; ret
)
GETCPU = bytes.fromhex(  # (rdi: the processor, or null; rsi: its NUMA node, or null)
    "31c0"  # xor eax, eax
    "4885ff 7402 8907"  # test rdi, rdi; jz over the next; mov [rdi], eax
    "4885f6 7402 8906 c3"  # test rsi, rsi; jz over the next; mov [rsi], eax; ret
)
GETRANDOM = bytes.fromhex("48c7c0daffffff c3")  # mov rax, -ENOSYS; ret.  The caller then makes the held call.

# The skewed clocks.  DATA of `vdso_clock.py` lies in front of them.
SKEWED_CLOCK_GETTIME = bytes.fromhex(  # (edi: which clock, rsi: seconds and nanoseconds)
    "b8e4000000 0f05"  # mov eax, 228; syscall
    "85c0 753f"  # test eax, eax; jnz end
    "83ff0b 773a"  # cmp edi, 11; ja end
    "b921090000"  # mov ecx, the bits 0, 5, 8, 11: REALTIME, REALTIME_COARSE, REALTIME_ALARM, TAI
    "0fa3f9 7330"  # bt ecx, edi; jnc end
    "48690600ca9a3b 48034608"  # imul rax, [rsi], 10**9; add rax, [rsi + 8]
    "488d0dbcffffff 0fb611"  # lea rcx, DATA; movzx edx, byte [rcx]
    "48030411"  # add rax, [rcx + rdx]
    "7902 31c0"  # jns over the next; xor eax, eax: Linux has no time before 1970
    "31d2 b900ca9a3b 48f7f1"  # xor edx, edx; mov ecx, 10**9; div rcx
    "488906 48895608 31c0"  # mov [rsi], rax; mov [rsi + 8], rdx; xor eax, eax
    "c3"  # end: ret
)
SKEWED_GETTIMEOFDAY = bytes.fromhex(  # (rdi: seconds and microseconds, or null; rsi: the time zone, or null)
    "b860000000 0f05"  # mov eax, 96; syscall
    "85c0 7521"  # test eax, eax; jnz end
    "4889fe 4885f6 7419"  # mov rsi, rdi; test rsi, rsi; jz end
    "31ff e89bffffff"  # xor edi, edi; call SKEWED_CLOCK_GETTIME
    "8b4608 31d2 b9e8030000 f7f1"  # mov eax, [rsi + 8]; xor edx, edx; mov ecx, 1000; div ecx
    "48894608 31c0"  # mov [rsi + 8], rax; xor eax, eax
    "c3"  # end: ret
)
SKEWED_TIME = bytes.fromhex(  # (rdi: seconds, or null)
    "57 4883ec10 4889e6"  # push rdi; sub rsp, 16; mov rsi, rsp
    "31ff e879ffffff"  # xor edi, edi; call SKEWED_CLOCK_GETTIME
    "58 59 5f"  # pop rax; pop rcx; pop rdi
    "4885ff 7403 488907"  # test rdi, rdi; jz end; mov [rdi], rax
    "c3"  # end: ret
)

SWEEPERS_TEST = re.compile(
    rb"\x00\x00\x00\x80"  # the end of: cmp state, DRAINED.  The lower bits of the state count the sweeping threads
    rb"(?P<place>\x75)."  # jne again
    rb"(?:\x90|\x66\x90|\x66?\x0f\x1f.{1,6})?"  # the assembler may pad here
    rb"\xc6\x05....\x01",  # mov byte [sweep.parked], 1
    re.DOTALL,
)
"""As Go has compiled it since version 1.18."""
RDTSCP, RDTSC = rb"\x0f\x01\xf9", rb"\x0f\x31"
"""Go has used the first since version 1.18."""
AFTER_THE_READING = (
    rb"(?P<place>\x48\xc1\xe2\x20\x48\x01\xd0)"  # shl rdx, 32; add rax, rdx.  The function's second path jumps here
    rb"\x48\x89\x44\x24\x08\xc3"  # mov [rsp + 8], rax; ret
)
ENDS_WITH_A_CALL = re.compile(
    rb"(\xe8.{4}|\xff([\x10-\x17\xd0-\xd7]|[\x14\x50-\x57].|\x54..|[\x15\x90-\x97].{4}))\Z", re.S
)
JUMP, JUMP_IF_BELOW, MOV_EAX, NOP = 0xE9, 0x72, 0xB8, 0x90
SYSCALL = bytes.fromhex("0f05")


def _pack_stat(stat: Stat) -> bytes:
    *fields, _ = stat
    return STAT.pack(*fields, *stat.times)


def _jump(distance: int, function_bytes: int) -> bytes:
    """Each function has room for it, because the shortest is such a jump itself."""
    layout = struct.Struct("<Bi")
    return layout.pack(JUMP, distance - layout.size)


def _constant_cycles(cycles: int) -> bytes:
    return struct.pack("<BIBB", MOV_EAX, cycles, NOP, NOP)


X86_64 = Processor(
    name="x86-64",
    audit_arch=0xC000003E,
    calls=numbered_calls(CALLS),
    open_flags={"O_DIRECT": 0x4000, "O_LARGEFILE": 0x8000, "O_DIRECTORY": 0x10000, "O_NOFOLLOW": 0x20000},
    own_prctls="",  # it has `arch_prctl` for these
    pack_stat=_pack_stat,
    # Without the flag constant_tsc, a program does not take the cycle counter for a clock.
    cpu_info="processor\t: 0\nmodel name\t: virtual\ncpu MHz\t\t: 2000.000\nflags\t\t: fpu sse sse2\n\n",
    smaps="",
    vdso_prefix="__vdso_",
    jump=_jump,
    virtual_clocks={
        "tick": TICK,
        "split": SPLIT,
        "clock_gettime": CLOCK_GETTIME,
        "gettimeofday": GETTIMEOFDAY,
        "time": TIME,
        "getcpu": GETCPU,
        "getrandom": GETRANDOM,
    },
    skewed_clocks={"clock_gettime": SKEWED_CLOCK_GETTIME, "gettimeofday": SKEWED_GETTIMEOFDAY, "time": SKEWED_TIME},
    go=GoCode(
        sweepers_test=SWEEPERS_TEST,
        jump_if_below=lambda _: JUMP_IF_BELOW,
        cycle_counters=(re.compile(RDTSCP + AFTER_THE_READING), re.compile(RDTSC + AFTER_THE_READING)),
        constant_cycles=_constant_cycles,
    ),
    counter=None,
    ends_with_a_call=ENDS_WITH_A_CALL,
    parking_call_at=TICK.index(SYSCALL),
)
