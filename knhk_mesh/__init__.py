"""The reference mesh: a gossip node that exchanges signed commits, and the process that runs it.

The core does no I/O: time, random source and ticks are arguments, and a node returns its actions as effects.  Start
reading at `node`.
"""

from contextlib import suppress

with suppress(ModuleNotFoundError):  # the package also works without its old paths, as in the image of a node
    from knhk_moved import keep_old_paths

    keep_old_paths(__name__)
