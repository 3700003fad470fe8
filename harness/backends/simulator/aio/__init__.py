"""Runs unmodified asyncio programs in the simulator.  docs/reference/asyncio.md says what they meet there.

Clocks, randomness, sockets and files are patched for good, so each run has a process of its own (`..forked`):

    proxy.py      the backend in the harness's process.  It imports nothing that patches
    __main__.py   a process that imports once, forks and patches for each subject, and forks again for each run
    remote.py     one run, in such a fork.  The runner comes there, too

Within a run, read from the top down:

    host.py       a machine, which outlives its processes
    node.py       one life of a node: a process from its start to its end.  It runs in steps
    running.py    which life runs now.  Each patched function asks this
    audit_hook.py tells of the calls that need no patch, because Python announces them
    event_loop.py, wakeups.py, threads.py, modules.py    the parts of a life.  waits.py tells what they wait for
    net/, disk/   its sockets and files, on `..tcpip` and `..undo_logs`

A killed node is neither continued nor freed, so no `finally` runs.  Its memory goes with the run's process.

The runner moves to that process, unless a script or a user's fault drives the run (`harness.run.forked`).  A node calls
its host directly there, which is faster than to return effects as a class without I/O does.

Native code passes the patches:

    native.py              denies it network sockets, by an empty network namespace.  Where the process cannot have
                           one, a small seccomp filter does that.  This is not the filter of `..lockstep`
    disk/native_files.py   says which files it writes, and what a power loss therefore spares

macos.py has the calls that differ on macOS.

`Any` mostly stands for a value of the program, such as an argument of a patched function, for an optional library, or
for an object of the standard library whose private attributes we use.
"""
