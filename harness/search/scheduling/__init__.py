"""Chooses which campaign a timed sweep runs next, and with which seeds.

scheduler.py            `next_campaign`, the rules for the choice; read this first
opening.py              the short runs that come first, and test the subject's claims
time_shares.py          the fixed shares of the expensive swarms
swarm_weights.py        how the other swarms divide their time
estimates.py            what a campaign will cost, before it has run
feedback.py             `FeedbackScheduler`, which applies the rules, and adapts later runs to earlier results

run_list.py             the fixed list of runs for `sweep --runs`
shard.py                divides the seeds among independent jobs, for `--shard`
partial_fault_seeds.py  the seeds of the campaign `partial-faults`, which go through a list of cases
redundant_campaigns.py  the bundled campaigns that a sweep leaves out by default
"""
