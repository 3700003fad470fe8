"""The files that `knhk init` copies into a project."""
