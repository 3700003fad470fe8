"""The history, indexed once for all checkers: operations, faults, reachability, commits and signatures.

evidence.py is the entry.  Three rules here keep all checkers from blaming a correct node:

- A node that stops under a clock skew counts as killed, unless its subject claims to tolerate skew (stops.py).
- A fault can excuse a node by an event in the history, for example if it damages the node's files.  That node need not
  recover, but its acknowledged writes must survive (excuses.py).
- Nodes may be late if other programs have filled the machine (load.py).  The run's own load is no such reason, because
  a subject that fills the machine would then hide its own bug.  The load counts as the run's own only if the run really
  used most of the machine.  Only a plan with `may_fill_machine` may do that.  No load explains nodes that answer
  promptly and never change (stuck.py).
"""
