"""Records a run, and writes and reads its files.

    recorder.py       appends events to the history during the run
    header.py         builds the history's header, and checks a stored header against its plan
    versions.py       the versions of Python and of packages, for that header
    store.py          the directory of each run, and the other files of the store
    packed.py         the manifest of a folder that `knhk pack` has written
    old_verdicts.py   upgrades a stored verdict to today's form

These modules derive data from a finished run:

    log.py            what the nodes' programs have logged
    histograms.py     the latency log, for HdrHistogram tools
    latencies.py      small latency histograms, which are kept even if the run is not
    figures.py        a few figures of the verdict, which are kept likewise
    counted_work.py   the cost of a simulated run, in a unit that does not depend on the machine

The messages between the nodes are stored beside the history, in messages.json.  No checker reads them, so a sweep need
not record them.
"""
