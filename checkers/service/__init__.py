"""Checks that the nodes run, answer clients, and export what their schema promises.

A budget for latency has two bounds (waits.py).  It is missed only by time that was surely the subject's.  It is kept
only if the time that may have been the subject's fits too.  Between the two, the run is unknown.  served.py says which
refusals are rightful, and calm_errors.py finds the errors that no fault explains.  lasting_refusals.py finds the
actions of a user's workload that are only refused after the heal.
"""
