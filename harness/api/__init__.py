"""The Python API.  The package `knhk` re-exports it."""
