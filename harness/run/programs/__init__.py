"""Says which builds a run's nodes execute, so that a later replay can tell whether it has the same ones.

`commands` asks a subject how its nodes start, `imports` follows Python code, and `builds` has the hash and the version
of one file.  `images` has the ids of images.  `record` joins them for a history's header.  A sweep makes thousands of
runs, so each answer is kept until `stat` shows that its file has changed.  Nothing here starts a subject's program.
"""
