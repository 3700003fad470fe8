"""The machine code that replaces the clocks of a program's vDSO.

All clocks show one counter: the monotonic clock, in nanoseconds.  A wall clock adds an offset.  Each reading adds
TICK_NS to the counter.  So no two readings are equal, and a loop that waits for a time by reading the clock comes to
its end.

The counter's lowest bits count the readings since we last set it.  When they overflow, the code makes a held call.  So
a thread that spins and reads the clock, as Go's `Gosched` does, lets the thread run that it waits for.

Code in the vDSO cannot write there.  So the counter lies on the stack, and DATA in front of the code says where.
"""

from __future__ import annotations

import struct
from functools import cache

from harness.backends.vdso import Patch, kernel_image, make_patch

TICK_NS = 1000
"""Programs assume that timestamps in microseconds differ.  On a real machine, the work between them takes longer."""

READINGS_BITS = 10
READINGS_MAX = 1 << READINGS_BITS

DATA = struct.Struct("<Qq")
"""The address of the counter, and the wall clock's offset from the monotonic clock."""

# The code calls and reads across these parts, so their order and their lengths are fixed.
TICK = (  # returns the new time in rax
    bytes.fromhex("488b0de9ffffff 488101")  # mov rcx, [the address in DATA]; add qword [rcx], ...
    + struct.pack("<i", (TICK_NS << READINGS_BITS) + 1)
    + bytes.fromhex(
        "66f701ff03 7509"  # test word [rcx], the READINGS_BITS; jnz over the next line
        "51 b8b8000000 0f05 59"  # push rcx; mov eax, TUXCALL; syscall; pop rcx
        "488b01 48c1e80a c3"  # mov rax, [rcx]; shr rax, READINGS_BITS; ret
    )
)
SYSCALL_AT = DATA.size + TICK.index(bytes.fromhex("0f05"))
"""Where the patch has the instruction `syscall`."""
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

FUNCTIONS = {
    "clock_gettime": CLOCK_GETTIME,
    "gettimeofday": GETTIMEOFDAY,
    "time": TIME,
    "getcpu": GETCPU,
    "getrandom": GETRANDOM,
}


@cache
def clock_patch() -> Patch:
    """Raises OSError."""
    code = bytes(DATA.size) + TICK + SPLIT
    entries = {}
    for name, function in FUNCTIONS.items():
        entries[name] = len(code)
        code += function
    return make_patch(kernel_image(), code, entries)
