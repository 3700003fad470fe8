"""Runs many seeds of many campaigns to find failures, and keeps the failures that it finds.

`knhk sweep`, `knhk campaigns`, the nightly run and the pytest plugin all search through this package.

    work.py           what a search is asked to do, and its progress in each campaign; read this first
    search.py         `search`, the entry point of every search; it chooses a loop
    sweep.py          runs given seeds: `sweep --seeds` and pytest
    timed_sweep.py    runs new seeds until a limit is reached: `sweep --for`, `sweep --runs` and the nightly run
    other_backends.py tests the claims that a sweep's own backend cannot test
    all_campaigns.py  runs one seed of every campaign: `knhk campaigns`
    recheck.py        checks stored histories again, and runs nothing: `knhk check`

The folders follow a seed through a sweep:

    scheduling/       chooses the next campaign, and its seeds
    loops/            hands batches of seeds to workers, and collects the results
    seeds/            runs one seed in a worker, and stores or counts the run
    failures/         groups, shrinks and stores the failed runs
    summary/          the totals of a search, what it has tested, and the last lines of its output

    known_bugs/       keeps failures as regression tests, reproduces them, and recognises accepted bugs
    distributed/      lets several machines share a search

`harness.shrink` makes a failure small, and `harness.outcome` decides whether a search has passed.
"""
