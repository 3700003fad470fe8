"""Further runs that confirm or explain the result of a run."""
