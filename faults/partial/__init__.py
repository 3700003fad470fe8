"""The list of a cluster's partial faults, which the bundled campaign `partial-faults` walks through.

A system survives the loss of a whole node by standing still.  It breaks when one link, one direction or one dependency
fails and the rest works, often together with one further fault.  Independent draws seldom give these combinations, but
a small cluster has only a few hundred.  So they are listed.  Alquraan et al. ("An Analysis of Network-Partitioning
Failures in Cloud Systems", OSDI 2018) found that most such failures are deterministic, and need few requests.

    cases.py      what the list has: single faults, pairs, and faults during a catch-up
    order.py      which cases come first
    runs.py       the cases of each seed
    episodes.py   turns the cases of a run into ordinary planned faults, with drawn lengths

`harness.fit.faults.partial_faults` puts them into a plan with their load.  Nothing reacts to the nodes, so such a plan
runs on each backend.
"""
