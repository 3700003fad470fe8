"""Runs a plan on real nodes, in real time.

The backends for local processes, containers and network namespaces all build on this package.  Each of them says how to
start a node and how to connect the nodes.  This package does the rest: it sends the requests, injects the faults, and
records what the nodes do.

The *node contract* (docs/reference/node-contract.md) is a command line and an HTTP control API.  The package needs
nothing else from a node, so any program that follows the contract can run.  Unmodified servers do not follow it, and
their backends supply another `NodeControl`.

The core:

    backend.py           `RealBackend`: the event loop, the clock and the background tasks of a run
    hosts.py             joins the three parts that a backend supplies: machines, network and control
    machines.py          the interface to start, kill and pause nodes, and to reach their disks
    capabilities.py      which faults and plans real nodes support

Faults:

    faults.py            starts and ends each fault through its handler
    handler.py           the interface of a handler
    handlers.py          the table of handlers.  Some have their own modules: churn.py, disk_faults.py, lags.py,
                         small_frames.py, twins.py and wrong_keys.py
    node_states.py       keeps a node dead or paused while any fault needs that; clocks.py does the same for skews
    relay_network.py     routes each link through a proxy; relay_toxics.py puts faults on these proxies
    link_proof.py        collects the evidence that a link fault had an effect

The node contract:

    contract_control.py  sets up a node and talks to it; configuration.py writes its files
    control_client.py    the HTTP client; answers.py validates the responses
    event_poller.py      fetches the events that nodes report
    tick_reader.py       fetches the nodes' timing histograms; tick_samples.py builds them from logs and spans

Problems of this machine, which must not be blamed on the nodes:

    shortage.py          no disk space, memory or file descriptors are left
    starvation.py        no CPU was idle; own_load.py tells whether the run itself was the cause
"""
