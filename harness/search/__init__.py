"""Searches for failures over many seeds, and keeps them.

To follow a sweep, read these modules in this order:

    work         what a search is asked to do, and what it knows about each campaign
    search       the entry, which chooses a loop
    loop         gives batches of seeds to idle workers; `clusters` does so for real nodes that share a machine
    turns        which campaign is next in a timed sweep
    timed_sweep  which seeds are next, and what becomes of a failure
    seed         one run, in a worker
    results      the totals, with the ledger from which `harness.outcome` concludes

`harness.shrink` makes a failure small, and `corpus` keeps the result as a regression test.
"""
