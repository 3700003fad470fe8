"""Hands a failure to a maintainer, who repeats it and checks a repair.

`folder` writes the folder, in these steps:

1. `files` finds what the subject and the plan need, and `privacy` holds back what is ignored.  `secret_search` finds
   secrets, and `copies` writes the files with placeholders.
2. `trial` replays the copy in another process.  That shows whether the folder is complete, and gives the trace hash and
   the logs that its reader will get.  If the trial does not show the failure, the folder keeps the stored run.
3. `readme` writes the report.
4. `last_search` searches the finished folder for the secrets, and lists what else may be one.

A replay with another build uses `other_builds` to say so, and `tries` to look for the failure with other seeds.

`privacy` asks ignored.py and build_context.py what may leave the project, and env_files.py says which variables keep
their values.  `harness.support.secret_values` has the names of secrets and their placeholders.  `secret_search` adds
the patterns of a scanner, and values that look random.  `names` keeps the names in code that equal a secret.
`harness.run.programs` has recorded the builds of the run.
"""
