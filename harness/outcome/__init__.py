"""Decides whether a search has passed, from the outcomes of its seeds.

A *search* runs many seeds of one or more campaigns.  `sweep`, `campaigns`, `nightly` and the pytest plugin each run
one, and all take their result from this package.  Nothing here starts a process or reads a clock.

A search passes only if it has also tested the subject's *claims*, such as "it survives a power loss".  It comes to its
result in three steps:

1. Before the first run, `harness.subjects.claims` reads the claims from the subject file, and `testable` finds those
   that this backend can test.  Each claim has short runs of its own.  These come first, and are called the *opening*.
2. Each seed that starts gets one outcome in the `Ledger`, and `evidence` says which claims its run tested or broke.
3. `conclusion.conclude` turns the ledger into failed, unknown or passed.  Its module lists all conditions.

Any valid run with the right evidence tests a claim, not only the claim's own short run.  If that run were required, a
rule that leaves it out would either make a correct subject unknown for ever, or have to let the claim pass untested.
Some rules may leave out every seed of a campaign.  That cannot make a claim hold, because such a seed is no evidence.

    seed_result     what a worker reports about one seed
    outcome         the three outcomes of a seed: judged, left out or lost
    rules           the only reasons to leave out or retry a seed, each with its limit
    testable        which claims a search can test
    evidence        which claims a run has tested or broken
    actions         whether each action of the workload has ever succeeded
    ledger          the outcomes of one search, added up by campaign and by claim
    claim_rows      the result of each claim
    conclusion      the result of the search, which all outputs only render
    words, junit    the conclusion as text, and as a JUnit file
    needed_claims   advice on withdrawing a claim that a failure has broken

These modules add details to the summary, and never change the result:

    attacks         what the Byzantine nodes did
    extent          how large the runs were
    oddities        errors without a fault, and reads that went back in time
    partial_faults  how much of the list of partial faults was covered
    protocols       which protocols the nodes used, and which HTTP calls got errors
"""
