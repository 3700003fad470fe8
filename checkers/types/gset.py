"""gset: the elements that were added.  It is an orset without removes."""

from __future__ import annotations

from checkers.types import orset

TYPE = orset.TYPE._replace(writes=("add",))
