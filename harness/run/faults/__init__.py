"""Starts and ends the faults of a run.

    nemesis.py    starts each fault at its time, ends it, and records both in the history
    leader.py     finds the current leader, for faults that aim at it and for clients that follow it

Most faults, such as a kill or a partition, need only a handler in the backend.  Other faults also send requests, or
consist of several simpler faults.  Each of these has an *actor*: an object whose `start` and `stop` the nemesis calls.

    failover.py   keeps one node away until the other nodes serve without it
    lag.py        keeps one node away during many writes, and reports whether it caught up from a snapshot
    members.py    removes a node from the running cluster, and adds it again
    operator.py   calls an administrative action, such as a compaction, and may crash the node right after it
    signer.py     asks Byzantine nodes to send forged or conflicting messages

The actors of faults that react to the nodes' messages and files are in `harness.run.reactive`.
"""
