"""Searches for failures over many seeds, makes them small, and keeps them."""
