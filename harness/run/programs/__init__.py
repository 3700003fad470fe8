"""Identifies the programs that a run's nodes execute, so that a later replay can tell whether it has the same builds.

    record.py           lists a subject's programs for the header of a history, using the next four modules
    commands.py         asks a subject for the commands that start its nodes
    imports.py          finds the modules and packages that Python code imports
    builds.py           gives the hash and the version of a file
    images.py           gives the ids of container images
    command_advice.py   explains common mistakes in a command, after a node has failed to start

Nothing here starts a subject's program.  A sweep makes thousands of runs, so results are cached until `stat` shows that
their file has changed.
"""
