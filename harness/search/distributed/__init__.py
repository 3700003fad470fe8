"""Lets several machines share one search."""
