"""Runs one seed in a worker, and stores or counts the run."""
