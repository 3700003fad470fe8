"""Checkers for runs with Byzantine nodes: forgeries, forks, false proofs, selected peers and used resources."""
