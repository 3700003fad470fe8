"""Transactions that write unique values to registers, and read them.

A write hides the value before it.  So many writes follow a read of their key, which shows the order of the two values.
"""

from harness.plan.workloads.transactions import transactions

WORKLOAD = transactions("w", reads_first=0.6)
