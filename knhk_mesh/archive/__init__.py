"""Keeps the old part of a node's history out of memory.

Each collection that grows with the history is a table or a list of the node's `Store`.  Its new entries are in memory.
A checkpoint (`knhk_mesh.checkpoints`) moves them to the *archive*, from where they are read through a bounded cache.

    interface.py   what a shell must provide: SQLite for a real node, dicts in the simulator
    tables.py      the store, its tables and the cache
    lists.py       a list whose pages are entries of a table
"""
