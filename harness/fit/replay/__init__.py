"""Updates a stored plan after the subject file has changed."""
