"""Faults as data: how they are drawn and scheduled, and what they do to links and nodes.

See `kinds`, `grudges`, `schedule`, `planned`, `link` and `toxics`.
"""

from contextlib import suppress

with suppress(ModuleNotFoundError):  # the package also works without its old paths, as in the image of a node
    from knhk_moved import keep_old_paths

    keep_old_paths(__name__)
