"""What depends on the processor: one module for each, which fills in the fields of `processor.py`.

No other module has a number of a system call, or machine code.  The exception is `lockstep/kernel/spins/`, which
follows single instructions of x86-64, and is used only there.
"""

from __future__ import annotations

import mmap
import platform

from harness.backends.processors.arm64 import ARM64
from harness.backends.processors.x86_64 import X86_64

PROCESSORS = {"x86_64": X86_64, "aarch64": ARM64}
"""By the names that Linux gives them."""
PROCESSOR = PROCESSORS.get(platform.machine(), X86_64)
"""That of this machine.  On an unknown one it only lets modules be imported, so ask `why_unknown` first."""
PAGE_BYTES = mmap.PAGESIZE
"""A page of memory.  A kernel for arm64 may have 4, 16 or 64 KiB."""


def why_unknown() -> str | None:
    if platform.system() == "Linux" and platform.machine() in PROCESSORS:
        return None
    return f"this is {platform.system()} on {platform.machine()}"
