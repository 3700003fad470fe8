"""Fits a campaign to a subject and a backend, and says what is left out.

The bundled campaigns were written for the reference mesh in the simulator.  Fitting lets them test any subject, without
demanding more than that subject claims.  It never hides a change: each one leaves a note in the plan's `fitted`, or is
an option of a check.

    fit.py         the entry `plan_for`, which has the order of all steps
    fitting.py     changes to a bundled campaign before it is compiled.  types.py, pace.py and roles.py help
    claims.py      changes to the compiled plan, also for a user's campaign.  commands.py has those for test commands
    abilities.py   which faults a backend can do to a subject
    obstacles.py   joins the reasons why a campaign cannot run.  improvements.py finds what would let more of them run
    draws/         what a seed draws beside its faults: size, length, pressure and settings

These steps follow from what the subject claims:

    opening.py             lets the first short runs of a sweep touch each of the subject's types
    partial_faults.py      gives `partial-faults` its cases from the list, with the faults that the subject tolerates
    claimed_faults.py      lets the swarms draw the faults that only some subjects tolerate
    unclaimed.py           takes out what would test a claim that the subject file gives up
    absent_actions.py      drops the operations of optional actions that the adapter lacks
    promises.py            keeps a run within what a foreign protocol promises, such as Maelstrom's
    budgets.py             applies the file's budgets for latency
    quorum.py              applies the file's `[quorum]`
    acceptance.py          gives the acceptance test the signer and the checkers that suit another protocol
    kept_checks.py         says why a campaign cannot run without the checker that it exists for
    byzantine_quorums.py   rounds sizes to 3f + 1, and counts the nodes that a run may do without
    service_stops.py       says before a run whether a correct system must serve in it

These concern the run:

    good_network.py        turns a poor network into faults, so that the heal ends it too
    warm_up.py             lets the faults wait until workers and replicas have done their first work
    affordable.py          sizes the load of a costly server, by the cost that `harness.search.seeds.seed` has measured
    slow_motion.py         slows real nodes of the reference mesh down, if they would fill the machine
    changed_keys.py        notes keys of the subject file in the plan, so that a replay can follow their change.
                           deadline.py does so for `deadline_s`

`Campaign.is_bundled` says whether a campaign is ours, and only `read_campaign` sets it.  A campaign's `fit.enabled`
says only that it may be fitted, and a user's campaign may have that key too.
"""
