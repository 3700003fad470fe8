"""Groups, shrinks and stores the failed runs of a sweep.

One bug usually fails many seeds.  A sweep should report it once, with its *smallest schedule*: the fewest operations
and faults that still fail, as `harness.shrink` finds them.  But the sweep must not hide a second bug that looks alike.

    signature        says whether two failures are duplicates
    triage           decides which failed runs of a timed sweep are shrunk, kept in the store, or only counted
    shrink_time      limits the time that those shrinks take from new runs
    stored_failures  reads the failures that earlier searches have left in a store, and marks them as settled

Similarity only groups the output.  A failure is dismissed only after a rerun, which `harness.search.known_bugs` makes.
"""
