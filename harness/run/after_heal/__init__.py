"""The steps of a run after all faults have ended."""
