"""Examines the machine, a subject, and the checkers themselves."""
