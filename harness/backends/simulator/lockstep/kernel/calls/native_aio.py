"""Native AIO for a program without a simulated disk: it is absent.  A server gets `machine/aio_contexts.py` instead."""

from __future__ import annotations

import errno

from harness.backends.simulator.lockstep.kernel.abi import Call, name_of
from harness.backends.simulator.lockstep.kernel.calls.table import handles
from harness.backends.simulator.lockstep.kernel.process import Thread
from harness.backends.simulator.lockstep.kernel.stuck import refuse
from harness.backends.simulator.lockstep.kernel.tree import Tree


@handles(Call.IO_SETUP, Call.IO_DESTROY, Call.IO_CANCEL, Call.IO_GETEVENTS, Call.IO_PGETEVENTS)
def absent(tree: Tree, thread: Thread) -> int:
    tree.note_absent(name_of(thread.number))
    return -errno.ENOSYS


@handles(Call.IO_SUBMIT)
def io_submit(tree: Tree, thread: Thread) -> int:
    raise refuse("Linux's native AIO (io_submit) even after io_setup has failed")
