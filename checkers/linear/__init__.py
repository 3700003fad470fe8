"""Linearizability (Herlihy and Wing, TOPLAS 1990): a pure function of calls and a model.  Start at `decide.py`."""
