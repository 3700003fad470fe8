"""Further runs that confirm or explain the result of a run.  `harness.run.execution` starts them when needed.

determinism.py    reruns a simulated program, to see whether it gives the same trace
control_run.py    runs the load without faults, if a user's action is refused or late after the heal
failed_start.py   tries other seeds if a simulated node does not start, to tell a bug from bad input
rehearsal.py      tests the signing hooks that let a subject's nodes act as Byzantine nodes
"""
