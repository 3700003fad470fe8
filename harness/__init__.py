"""The harness runs a campaign and decides whether the mesh kept its promises.

    Campaign (TOML) -- compile(seed) --> Plan -- run(backend) --> History -- check --> Verdict

The modules `compiler`, `runner` and `checkers.compose` do these three steps.  Start reading at `plan/campaign.py`.
"""

from contextlib import suppress

with suppress(ModuleNotFoundError):  # the package also works without its old paths, as in the image of a node
    from knhk_moved import keep_old_paths

    keep_old_paths(__name__)
