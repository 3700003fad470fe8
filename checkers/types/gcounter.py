"""gcounter: the sum of all increments.  It is a pncounter without decrements."""

from __future__ import annotations

from checkers.types import pncounter

TYPE = pncounter.TYPE._replace(writes=("increment",))
