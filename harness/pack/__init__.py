"""Hands a failure to a maintainer, who repeats it and checks a repair.

`folder` writes the folder, in these steps:

1. `files` finds what the subject and the plan need, and `copies` writes it with placeholders for secrets.
2. `trial` replays the copy in another process.  That shows whether the folder is complete, and gives the trace hash and
   the logs that its reader will get.  If the trial does not show the failure, the folder keeps the stored run.
3. `readme` writes the report.

A replay with another build uses `other_builds` to say so, and `tries` to look for the failure with other seeds.
"""
