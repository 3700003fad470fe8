"""Checks rules inside the correct nodes of the simulated reference mesh, as TigerBeetle's simulator does.

The checkers judge what clients see, and gossip repairs most mistakes before a client sees them.  The audit compares a
node with the contracts of its own modules instead.  `checkers/service/audit.py` turns a broken rule into an anomaly.

    run_audit.py   the audit of one run: which nodes are followed, and what is checked when
    followed.py    a node that shows each of its steps to the rules
    step.py        one call of a node with its results, and the base class of the rules
    broken.py      how a rule fails, and how that gets into the history
    rules/         one module for each family of rules about steps
    indexes.py     an index equals its recomputation.  heads.py does that for the comparison of heads
    restart.py     a restart forgets nothing
    compaction.py  a node with checkpoints equals one without
    drills/        inputs that a run seldom has, for a copy of a node

**The audit only observes.**  It draws none of a node's random numbers, and a broken rule does not stop the node.  So a
run has the same trace hash without it.  The exception is a plan with `waits`, whose followed nodes get requests.

**Cost.**  Following a step costs about as much as the step.  All nodes run the same code, so the seed chooses a few
nodes to follow.  The indexes of every correct node are checked at the end of the run.

The rules read private attributes of the mesh where it has no accessor, because the product has no hooks for tests.
"""
