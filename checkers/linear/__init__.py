"""Linearizability (Herlihy and Wing, TOPLAS 1990): a pure function of calls and a model.  Start at `decide.py`.

search.py lists the orders in which a linearization is searched, and lets them take turns.  timeline.py has what they
share.
"""
