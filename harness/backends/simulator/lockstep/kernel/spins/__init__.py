"""Lets other threads run while one spins, in a way that repeats.

A thread that waits in a loop without a held call, as in `while (!done) {}`, would keep its turn for ever.  We cannot
simply take the turn away after a while, because the place where it stops would depend on real time.

But nothing else runs meanwhile, so the thread's next state follows from its registers and its memory alone.  If such a
state comes back, the thread goes round a *cycle* of states, and only another thread can end that.  Whenever we
interrupt the thread, we find the same cycle.  So one state of it can be chosen by a rule, and the run repeats:

              uses processor time       its state comes back        its memory changes, a signal
    RUNNING ----------------------> STEPPED -----------------> PARKED ---------------------------> STEPPED
       ^      without a held call      |                              comes, or RETRY_NS pass
       +-------------------------------+
        no cycle: it goes on unchanged

Real time decides only when we look, and a look that finds no cycle changes nothing.  A real computation has no cycle.
Neither has a loop that looks at a count of its rounds, reads the cycle counter, or makes a call that passes.  The
watchdog ends such a loop, and names the thread and its stack.  A loop that reads the clock makes held calls by itself.

A parked thread stands in a `sched_yield` that we have made it call, and we keep its true registers.  So it is an
ordinary thread in a held call, and ptrace is attached only for the moments in which we step.

    tracee.py         stops and steps one thread, by ptrace(2)
    operands.py       which memory an instruction may touch, and blocks.py what has changed there
    cycle.py          finds the cycle, and the state at which the thread is parked
    tallies.py        lets a loop have a cycle although it keeps a statistic
    jvm_counters.py   does the same for the counters of the JVM
    parking.py        how a thread enters and leaves its `sched_yield`
    native_stack.py   the frames of a thread in machine code

In the package above, `watchdog.py` decides when to look, and `spin_waits.py` how long a parked thread waits.
"""
