"""Transactions that append unique values to lists, and read whole lists.  A read shows the order of all appends."""

from harness.plan.workloads.transactions import transactions

WORKLOAD = transactions("append")
