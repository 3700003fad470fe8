"""Checks in about 15 s that a mesh fulfils docs/reference/node-contract.md."""
