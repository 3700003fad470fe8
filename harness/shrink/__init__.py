"""Makes a failed run small.  Nothing here knows the search that has found the failure.

Begin with `smallest`.  It calls `shrink` for the simulator, and `real_shrink` for real nodes.  `target` says which
failure a smaller plan must still show.
"""
