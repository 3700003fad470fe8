"""The rules for `depends_on` and `restart`.  Roles and compose projects follow them, on real and on simulated nodes.

    start_order.py   when each container or node starts for the first time
    role_start.py    puts the roles of a subject's file into that order, and says when a role is healthy
    exits.py         what an exit under a restart policy means, and whether a node stays down after the run
    life.py          what these rules know about a container or a node

No module here reads a clock or starts a program.  `harness.subjects.restart_policy` reads the policies.
"""
