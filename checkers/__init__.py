"""The checkers, which judge a run and read only its recorded history.  `laws` tests data types without a run.

This package imports nothing of the harness or the mesh.
"""

from contextlib import suppress

with suppress(ModuleNotFoundError):  # the package also works without its old paths, as in the image of a node
    from knhk_moved import keep_old_paths

    keep_old_paths(__name__)
