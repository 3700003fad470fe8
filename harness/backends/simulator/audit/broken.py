"""How a rule fails, and how the failure gets into the history."""

from __future__ import annotations

import inspect
import traceback
from collections.abc import Callable, Mapping, Set
from pathlib import Path
from typing import Any

from checkers.service.audit import BROKEN, FAILED, Finding
from checkers.words import clip
from knhk_mesh.node import Node

MESH_FOLDER = Path(inspect.getfile(Node)).parent
SHOWN_CHARS_MAX = 120

Tell = Callable[[str, dict[str, Any]], None]
"""Records an event of one node: its name and its data."""


class Broken(Exception):
    """`rule` says what must hold, in the same words for each failure.  `detail` says what was found."""

    def __init__(self, rule: str, detail: str = "") -> None:
        super().__init__(rule, detail)
        self.rule, self.detail = rule, detail


def require(holds: object, rule: str) -> None:
    if not holds:
        raise Broken(rule)


def expect(found: object, expected: object, rule: str) -> None:
    if found != expected:
        raise Broken(rule, _difference(found, expected))


def at_most(found: int, limit: int, rule: str) -> None:
    if found > limit:
        raise Broken(rule, f"found {found}, expected at most {limit}")


class Reporter:
    """Records the first failure of one node, or of its copy in a `drill`.  Later ones may follow from the first."""

    def __init__(self, tell: Tell, drill: str = "") -> None:
        self.has_failed = False
        self.drill = drill
        self._tell = tell

    def check(self, finding: Finding, rules: Callable[..., None], *arguments: object) -> None:
        """Call `rules`, and record it as `finding` if one of them is broken."""
        try:
            rules(*arguments)
        except Exception as error:
            self.report(finding, error)

    def report(self, finding: Finding, error: Exception) -> None:
        """An error in the mesh's code is a finding.  An error in the audit's own code makes the run unknown."""
        if self.has_failed:
            return
        self.has_failed = True
        if not isinstance(error, Broken):
            places = traceback.extract_tb(error.__traceback__)
            text = f"{type(error).__name__}: {error} ({Path(places[-1].filename).name}:{places[-1].lineno})"
            if not any(Path(place.filename).is_relative_to(MESH_FOLDER) for place in places):
                self._tell(FAILED, {"error": text})
                return
            error = Broken("the mesh raises no error", text)
        self._tell(BROKEN, {"finding": finding.value, "rule": error.rule, "detail": error.detail, "drill": self.drill})


def _difference(found: object, expected: object) -> str:
    """Of large collections, only the parts that differ."""
    if isinstance(found, Set) and isinstance(expected, Set):
        return f"{len(expected - found)} missing and {len(found - expected)} too many, of {len(expected)}"
    if isinstance(found, Mapping) and isinstance(expected, Mapping):
        for key in sorted({*found, *expected}, key=repr):
            if found.get(key) != expected.get(key):
                return f"for {_shown(key)}, {_difference(found.get(key), expected.get(key))}"
    return f"found {_shown(found)}, expected {_shown(expected)}"


def _shown(value: object) -> str:
    if isinstance(value, bytes):
        return value.hex()[:8]
    if isinstance(value, Set):
        value = sorted(value)
    if isinstance(value, list | tuple):
        return clip(f"[{', '.join(map(_shown, value))}]", SHOWN_CHARS_MAX)
    return clip(repr(value), SHOWN_CHARS_MAX)
