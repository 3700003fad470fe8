"""Measures the search: the processor seconds until a sweep that names no campaign finds each planted bug.

`bugs` lists the bugs, and `mutations` has drawn those that no author chose.  `sweep` makes one try with the harness of
one commit, `table` adds the tries up, and `command` is `make scoreboard`.
"""
