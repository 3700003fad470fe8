"""Wires the nodes of `local` and `docker` for unmodified servers: namespaces and a switch instead of relays.

kind.py            joins the machines, the network and the control of such a run
network.py         a network namespace for each node, and the switch between them
control.py         starts and calls the servers by their adapter
handlers.py        the handlers of the faults, where they differ from those of `harness.backends.real`
lost_replies.py    resets a connection within a node by a packet filter, because it passes no switch
server_clocks.py   chooses libfaketime or a patched vDSO to skew a server's clock
"""
