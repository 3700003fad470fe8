"""Adapts a campaign's load to the subject."""
