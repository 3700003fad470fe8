"""Adapts a campaign's cluster and timing to the subject."""
