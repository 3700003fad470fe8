"""Adds up the runs of a search, and words its summary.

    results.py   the figures of one campaign (`SweepResult`), and of the whole search (`SweepTotals`)
    coverage.py  what the runs have tested, and what was skipped or retried
    ending.py    the last lines that a search prints, which it builds from the other two

Nothing here decides whether a search has passed.  `harness.outcome` does.
"""
