"""Adapts a campaign's faults to the subject."""
