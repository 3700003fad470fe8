"""The supervisor.  The package above has its theory of operation.

    program.py     the entrance: runs one program until all its threads wait
    tree.py        its processes: lets one thread go, and notices its next call, a fork, an exec or an end
    scheduler.py   its time, and which threads are ready or wait
    decisions/     which calls and flags are held, pass, are absent or are refused
    filter.py      the seccomp filter that holds them
    calls/         what each held call does.  machine/ has the sockets and files of a server
    account.py     what its threads wait for, and which calls it has made
    waits.py       on what they wait, and until when.  stacks.py adds their stacks, by dumps.py and stack_texts.py
    watchdog.py    ends a thread that makes no held call, and clock_loop.py one that only reads its clock
    spins/         parks a thread that spins, and spin_waits.py lets the others run meanwhile
    endless_loops.py   names the thread and the stack of a loop that does not end
    stalls.py      lets a thread stand still, briefly or for a whole fault, so that races show
    idle_loop.py   lets a loop that polls rest, and go_monitor.py does so for Go's runtime
    go_waits.py    makes one wait out of several short ones of Go's runtime
    go_code.py     takes the cycle counter and a busy loop out of Go's runtime
    system_counter.py   lets the counter of an arm64 processor show virtual time
    project_path.py   shows the user's project at one path, so that a run repeats in a copy of it
    container.py   the namespaces of a container, and root.py its files
    interfaces.py  the network interfaces of a machine, and own_folders.py its /tmp and its home

To hold another call, move its name to a held row of `decisions/by_call.py`, and add a function with `@handles` to a
module of `calls/`.
"""
