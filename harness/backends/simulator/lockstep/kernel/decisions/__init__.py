"""What happens to each system call of Linux, and to each flag that changes what a call means.

    held          a handler of `calls/` decides
    on a machine  a handler of `machine/` decides for a server.  For a Maelstrom program, the call passes
    passes        the kernel does it, and we never see it
    absent        it fails, as on a kernel that lacks it or for a user who may not make it.  The run keeps its name
    refused       the run ends, and its verdict is unknown

A call or a flag that the tables lack is absent.  A call may pass only if it cannot wait unnoticed, and if it has no
effect that a simulated clock, network or disk must know.  Absent is right where programs commonly have another way.
What passes must also work alike on each kernel since Linux 5.19.  So a newer call or flag is absent, or is emulated.

    by_call.py   the table of calls
    by_flag.py   the table of flags and operations
    rows.py      what both are made of

The filter is built from these tables, and `calls/gate.py` carries them out.  A test compares them with the handlers.

tests/suites/differences.toml lists each test of CPython's and Go's own suites that differs in virtual time, with the
reason.
"""
