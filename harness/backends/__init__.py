"""The places where nodes run.  The runner uses all of them through the protocol `Backend` in backend.py.

A user chooses `sim`, `local` or `docker`.  registry.py finds the folder for that choice and the kind of the subject:

    simulator/              virtual time: the reference mesh, Python classes, asyncio programs and Linux programs
    simulated_commands/     virtual time: nodes that follow the node contract
    simulated_containers/   virtual time: images and compose projects
    local/, docker/         nodes that follow the node contract, as processes or in containers
    namespaces/             unmodified servers as processes
    containers/             unmodified images and compose projects, in a Docker engine
    maelstrom/              Maelstrom programs as processes
    real/                   what all backends in real time share

Each backend describes itself by a `BackendKind` (kind.py).  Its `support(plan, subject)` gives each capability, or the
reason against it (support.py).  If a backend refuses a subject, `where_else` in registry.py advises another one.  It
names only a backend that can run the subject on this machine.

Simulated and real backends share these parts:

    steps.py      what a fault can wait for: a message, a write, or a call on a file.  A `Trigger` waits for one step,
                  and a reactive fault listens to all
    warm_up.py    waits before the load until one write has gone through the whole system
    outside_disk.py   the files that a node has written outside of its disk
    undone.py     what a power loss has undone
    supervision/  the order of the start, and restart policies
    dns/          look-ups of names, and new addresses
    processors/   all that depends on the processor
"""
