"""Keeps failures as regression tests, and reproduces them."""
