"""Checks that the run tested the subject at all: the faults had an effect, and the cuts held."""
