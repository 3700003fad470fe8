"""The command line.  `parser` reads the options, and the modules `*commands` do the work.

one_run.py         what `run` and `replay` share
in_runner.py       repeats a command in a container, if it needs root and the user has only the Docker engine
init*.py           the command `init`: what it finds in a project, and what it writes there
ci/                the CI jobs that `init` writes
"""
