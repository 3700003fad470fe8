"""The loops that give seeds to workers, and collect the results."""
