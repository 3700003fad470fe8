"""Sequences of commits to one project, with the real commands after each.  `make verdicts ARGS="--sequences 100"`

A cell shows whether one sweep is right.  A sequence shows whether the project's memory is right: its kept failures,
its accepted bugs and its store, while the code is edited, renamed and moved.

    service.py   a small service with bugs to plant
    bugs.py      what each bug needs and shows, and so the right result of each command
    checkout.py  the project's files, and the commands
    sequence.py  draws the commits, and compares the results
"""
