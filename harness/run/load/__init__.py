"""Sends requests to the nodes while the faults are active.  The *load* is the client operations that a plan lists.

clients.py       the clients, which send the load and record each invocation and completion
chain.py         turns writes to a register into compare-and-sets, so that a lost write is not overwritten
twin_writes.py   sends some writes to both instances of a node that runs twice
survey.py        sends one request of the harness itself to several nodes, and collects the answers
decisions.py     polls the nodes of a consensus protocol for the values that they have decided
"""
