"""The harness runs a campaign and decides whether the mesh kept its promises.

    Campaign (TOML) -- compile(seed) --> Plan -- run(backend) --> History -- check --> Verdict

The modules `compiler`, `runner` and `checkers.compose` do these three steps.  Start reading at `plan/campaign.py`.
"""

import sys

from harness.moved import Finder

sys.meta_path.insert(0, Finder)
