"""Starts and ends the faults of a run."""
