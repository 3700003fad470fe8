"""Runs a plan on real nodes, in real time.  Local processes and containers share this package.

The package uses only a node's command line and its control API (docs/reference/node-contract.md), so any mesh can run.

    backend.py    the event loop and the clock
    hosts.py      joins three parts: the machines (kills, pauses, disks), a network, and the control of the subject
    handlers.py   one handler for each kind of fault.  handler.py has their interface
    own_load.py   measures whether the run itself, or another program, has filled the machine
"""
