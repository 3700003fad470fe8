"""The backend `sim` for a command of the node contract.  It joins the simulator's servers to the contract's files.

kind.py     which faults such a command can get
host.py     its simulated machine: the files that it starts with, and the requests to its control API
client.py   carries those requests, in the node's process of clients
"""
