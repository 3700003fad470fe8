"""Runs a mesh class in Python as a process that fulfils docs/reference/node-contract.md.

    python -m harness.subjects.sans_io.node_process DIRECTORY my_mesh:Node CONFIG

`__main__` has the start and the control API.  `server` carries out the node's effects.  `links` sends frames to peers.
"""
