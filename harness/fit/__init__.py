"""Adapts a campaign to a subject and a backend, and decides whether it can run there.

The bundled campaigns were written for the reference mesh in the simulator. *Fitting* lets them test any subject,
without demanding more than that subject claims.  No change is hidden: each leaves a note in `plan.fitted`, or shows as
an option of a check.

    fit.py          the entry point `plan_for`, with the order of all steps.  Start here
    fitting.py      rewrites a campaign before it is compiled
    draws/          what a seed draws besides the faults: cluster size, length, load and settings
    cluster/        moves a campaign onto the subject's nodes, and scales its times
    load/           adapts the workloads to the subject's types and speed
    faults/         adapts the faults that need to know the subject, such as an ambush
    checks/         sets the checks, their options and the deadline from the subject file
    runnable/       says why a campaign cannot run, and what would let it run
    availability/   says whether a correct subject must serve under a plan's faults
    replay/         updates a stored plan after the subject file has changed

Two flags of a campaign are easy to confuse.  `is_bundled` says that the campaign is ours, and only `read_campaign` sets
it.  `fit.enabled` says only that the campaign may be changed, and a user's campaign may set it, too.

Plans and campaigns are immutable.  A function named `with_...` or `without_...` returns a changed copy, and a function
named `why_...` returns a reason for the user, or an empty value if there is none.
"""
