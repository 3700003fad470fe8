"""Decides whether a campaign can run on a subject and a backend."""
