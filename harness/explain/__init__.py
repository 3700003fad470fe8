"""Puts verdicts, schedules and events into words."""
