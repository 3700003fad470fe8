"""Histories in the formats of Jepsen: reading, writing, and the checks that need no order of all operations.

time_order.py orders the events of a file.
"""
