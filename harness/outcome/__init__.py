"""What became of each seed of a search, and what follows from that.  Nothing here starts a process or reads a clock.

seed_result  what a worker tells about one seed
outcome      each seed that began is judged, left out or lost
rules        the only reasons to leave out or repeat a seed, each with its limit
evidence     which claims a run has tested or broken; `testable` says before the search which ones it can test
ledger       the outcomes of one search, added up by campaign and by claim
conclusion   `conclude` says when a search is green.  `sweep`, `campaigns`, `nightly` and pytest all ask it
junit        the conclusion as a JUnit file

actions.py counts whether each action of the load has succeeded.  protocols.py says which protocols the runs have seen.

A sweep comes to its result in three steps:

1. Before the first run, `claims_of` in `harness.subjects.claims` reads the claims from the subject file, and
   `testable` finds those that this backend can test.  Their short runs come first, and are called the *opening*.
2. Each seed that began gets one outcome in the `Ledger`, and `evidence` says which claims a judged run has tested.
3. `conclude` turns the ledger into failed, unknown or passed.  The docstring of its module has all conditions.

Any valid run with the right evidence tests a claim, and not only the claim's own short run.  If that run were required,
a rule that leaves it out would either make a correct subject unknown for ever, or turn the search green.

Some rules may leave out each seed of a campaign.  That cannot make a claim hold, because a seed that is left out is
evidence for nothing.
"""
