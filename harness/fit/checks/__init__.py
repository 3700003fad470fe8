"""Adapts a plan's checks to what the subject claims."""
