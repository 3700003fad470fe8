"""Unmodified Linux programs in virtual time: one thread runs at a time, and the clock jumps when none can.

A seccomp filter hands each system call that can wait to our process, the supervisor (seccomp_unotify(2)).  The calling
thread stands still until it gets an answer.  We call that a *held* call.  To hold back answers is the whole scheduler:

               the seed picks it, and its call is answered
        READY --------------------------------------------> RUNNING
        ^   |  <-------------------------------------------
        |   |                  its next held call
        |   | its call would block
        |   v
       WAITING   until a virtual deadline, a futex wake, a ready descriptor, a child's end or a signal

The invariant: at most one thread of all programs is RUNNING, and the supervisor does nothing meanwhile.  So the order
of all effects follows from the seed, and we know when a program is idle.  The simulator's loop then goes to its next
event.  Two threads run at once only right after a `clone`, and when a child of `vfork` lets its parent go on.  Both
soon make a held call, and they are queued in a fixed order.

Where each source of chance goes:

    Waits        Futexes, sleeps and timers are emulated.  For a descriptor, we poll our own copy of it, and let the
                 kernel do the call once it cannot block.  So files and pipes stay real.
    Clocks       Each new program's vDSO gets code that reads a counter of ours, so a reading costs no held call.
    Randomness   `getrandom`, /dev/urandom, AT_RANDOM and Go's cycle counter come from the seed.  Addresses are fixed.
    The machine  Processors, processor time and memory are constants, or follow from the count of held calls.

A program sees one processor, so its runtime sleeps where it would otherwise spin for a thread that we hold.  Only Go
gets four by GOMAXPROCS, in runs with stalls at the clock or a pause of one thread, so that other goroutines run
meanwhile.  Its threads take turns as all others do, and `kernel/go_code.py` keeps its sweeper from spinning.

Some calls are held only to hide the real kernel.  Such a call does not end its thread's turn, so stored schedules keep
their order when we hold a further one.  If a program does not repeat, its verdict still stands, because it really ran.

Computing takes no virtual time, with two exceptions that keep the clock going: a reading of the clock takes a
microsecond, and a program must rest after many held calls in a row.  A thread that makes no held call at all would keep
its turn for ever.  So would one that blocks in a call that we do not hold.  A watchdog ends both with `Stuck`, unless
`kernel/spins/` can prove that the thread only waits in a loop.  That thread then gets a held call from us.

`kernel/` is the only code that knows system calls, and `kernel.program.Program` is its entrance.
`remote.py` makes one run, in its own process.
`maelstrom/` and `servers/` join such programs to the simulator's hosts, and `network.py` to a machine's TCP and UDP.
docs/reference/virtual-time.md says what virtual time does not show, and what it refuses.
"""
