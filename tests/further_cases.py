"""Leaves further cases of a costly test to the nightly workflow.

Each change must run each kind of check, with a planted bug and with its correct variant.  A further seed, size or
example of the same check can wait for the night:

    @pytest.mark.parametrize("seed", [0, *nightly(1, 2, 3)])

A whole test takes `@pytest.mark.nightly`.  `make test ARGS=FILE` runs all cases of a file.
"""

import pytest


def nightly(*cases):
    """Return the cases with the mark `nightly`.  A tuple has a value for each of several parameters."""
    values = [case if isinstance(case, tuple) else (case,) for case in cases]
    return [pytest.param(*value, marks=pytest.mark.nightly) for value in values]
