"""The two ways in which a test of the laws fails: the type is wrong, or nothing can be said about it."""

from __future__ import annotations

from collections.abc import Sequence

from checkers.laws.script import Script


class LawBroken(AssertionError):
    """A type broke the law.  The message says how, and has a script that repeats the run."""

    script: Script
    """The run as data, for the shrinker."""
    hints: Sequence[str] = ()
    """What to change if the description of the type is the cause.  A search shows those of its shortest script."""


class Untested(Exception):
    """The laws could not test the type, or their runs have tested nothing.  The message names the likely cause.

    A method of a `Replica` may raise this, too.  It then ends the search at once, and is no broken law.
    """
