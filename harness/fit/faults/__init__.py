"""Adapts the faults whose details depend on the subject.

    ambush.py           chooses the script of an ambush, and the faults that it may use
    scenes.py           draws the scenes from the faults that the subject must tolerate
    crash_points.py     restricts crash points to the nodes that may be killed
    failover.py         chooses how a node is kept away, and whether the others must serve meanwhile
    partial_faults.py   gives the campaign `partial-faults` the cases of its seed
    claimed_faults.py   lets swarms draw the faults that only some subjects claim to tolerate
    good_network.py     turns a poor network into faults, so that it ends with the other faults

Simple substitutions, such as a kill in place of a power loss, are in `harness.fit.fitting`.
"""
