"""What became of each seed of a search, and what follows from that.  Nothing here starts a process or reads a clock.

seed_result  what a worker tells about one seed
outcome      each seed that began is judged, left out or lost
rules        the only reasons to leave out or repeat a seed, each with its limit
evidence     which claims a run has tested or broken; `testable` says before the search which ones it can test
ledger       the outcomes of one search, added up by campaign and by claim
conclusion   `conclude` says when a search is green.  `sweep`, `campaigns`, `nightly` and pytest all ask it
junit        the conclusion as a JUnit file
"""
