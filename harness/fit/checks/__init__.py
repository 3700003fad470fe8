"""Adapts a plan's checks, their options and its deadline to what the subject claims.

claims.py             the small steps: each applies one key of the subject file, or one trait of its kind
unclaimed.py          removes what would test a claim that the subject file gives up
deadline.py           sets the time in which the nodes must converge
long_wait.py          sets the further wait for writes that seem lost
budgets.py            applies the latency budgets
quorum.py             applies the table `[quorum]`
decisions.py          compares the nodes' decisions, if the subject offers them
foreign_protocol.py   keeps a run within what a protocol such as Maelstrom's promises
acceptance.py         adapts the campaign `acceptance` to a subject with its own protocol
guarantee.py          says in one sentence what the checkers demand of a subject
"""
