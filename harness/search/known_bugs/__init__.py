"""Keeps failures as regression tests, and reproduces them, so that a failure stays red until it is fixed or accepted.

The *corpus* is a folder with one JSON file for each known bug, which `knhk keep` writes.  An *accepted* bug is one that
the team has decided to live with: it fails nothing.  Its *cover* says which failures count as that bug.

The corpus, and the test of one bug:

    corpus_entry    the format of a corpus file
    corpus          adds, finds and tests the files
    retest          says whether a known failure is still there
    nearby          the variations of its schedule that `retest` also tries

What a timed sweep and a nightly run do before they try new seeds:

    known_failures  the state and the time limit that the next two share
    replay_corpus   replays the bugs of the corpus
    replay_stored   replays the open failures of the store

Accepted bugs:

    cover           what an accepted bug covers
    find_cover      finds that out by experiments, when the bug is accepted
    substitutes     replaces one kind of fault by another, for those experiments
    accepted        says whether a failed run shows only accepted bugs

A failed run is compared with the accepted bugs in its worker, before any loop sees it.  So each command that searches
gets the same answer, and no comparison is left over when the time ends.
"""
