"""Chooses the campaign and the seeds that a sweep runs next."""
