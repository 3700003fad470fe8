"""Adds up the runs of a search, and prints its summary."""
