"""What a worker process does with one seed: it runs the seed, and stores or counts the run.

    seed.py            `run_seed` and `run_batch`, which the search loop calls in its workers
    result_builder.py  condenses a finished run into the `SeedResult` that the worker returns
    neighbours.py      whether other runs on the same machine may have caused a verdict
    skipped_runs.py    the marker file of a stored run that does not count
    unfinished.py      keeps the logs of interrupted runs

A failed run is compared with the accepted bugs here, in its worker, before any loop sees it.  So each command that
searches gets the same answer, and no comparison is left over when the time ends.
"""
