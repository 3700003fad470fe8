"""Measures the harness and the mesh, beside comparable tools: `python -m harness bench`."""
