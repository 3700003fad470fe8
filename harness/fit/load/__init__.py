"""Adapts the load of a campaign or a plan to the subject.

types.py            moves a workload to another data type
opening.py          lets the first short runs of a sweep load each of the subject's types
affordable.py       lowers the rate for a simulated server whose operations are costly
chain.py            turns the writes to registers into compare-and-sets, in some runs
commands.py         replaces the load by the subject's own test commands
absent_actions.py   drops the optional actions that the subject lacks
"""
