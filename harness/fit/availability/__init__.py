"""Decides whether a correct subject must serve under a plan's faults."""
