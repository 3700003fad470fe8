"""The two ends of a search that these tests expect."""

from unittest.mock import patch

import pytest

from knhk import LawBroken, laws

few_short_runs = patch("checkers.laws.short.SHORT_RUNS_MAX", 200)
"""These types have many requests, so most of their short runs only make requests at one replica."""


def name_of(parameter):
    return getattr(parameter, "__name__", "")


@few_short_runs
def assert_passes(kind, meaning=None, examples=5):
    laws(kind, meaning=meaning, max_examples=examples, derandomize=True)()


@few_short_runs
def script_of_failure(kind, objection, meaning=None):
    """The search must raise this objection, and its script must raise it again.  Returns the script."""
    with pytest.raises(LawBroken, match=objection) as broken:
        laws(kind, meaning=meaning, derandomize=True)()
    _, *script = (line.strip() for line in str(broken.value).splitlines())
    with pytest.raises(LawBroken, match=objection):
        exec("\n".join(script), {kind.__name__: kind})
    return script
