"""The report: static pages about the runs of a store, which open from disk without a network.

`stored` reads runs, `overview` compares them, `run_page` and `index_page` show them, and `write` writes all files.

The report judges nothing.  `claims` shows the rows of `harness.outcome`, and `measurements` the figures of a nightly
run, from what `harness.run.records.figures` has stored.
"""
