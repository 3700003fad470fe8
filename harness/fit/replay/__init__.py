"""Updates a stored plan for a replay, after the subject file has changed.  `harness.run.target` calls these modules.

    changed_keys.py    applies a new `durable` or `timeout_s`, and warns of a new `round_s`
    changed_roles.py   renumbers the nodes after roles were added, renamed or resized

A new `deadline_s` is applied with `harness.fit.checks.deadline`.
"""
