"""Puts verdicts, schedules and events into words.

    summary.py        a run at a glance
    remedy.py         what to do about an unknown run
    schedule.py       a plan as steps
    show.py           the command `show`
    timeline.py       what led to an anomaly.  event_choice.py chooses its events, and log_choice.py its log lines
    hints.py          what to change if the cause of a failure may lie in the test
    values.py         the values that operations have returned
    copies.py         the messages that may have repeated an element
    job_trail.py      follows one job of a queue through the services
    undone_words.py   what a power loss has undone
    client_hints.py   the mistakes of a client that could explain a failure
    probes.py         tells the stored probes of `check-subject` from failures

Sentences name nodes by their numbers.  `checkers.names` puts in the names of the nodes afterwards.
"""
