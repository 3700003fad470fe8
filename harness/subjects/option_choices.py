"""Reads the choices in a subject's `options`, such as `snapshot_every = { one_of = [10000, 5] }`."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

from harness.plan.settings import OPTIONS, Setting, chosen_options
from harness.plan.workloads.workload import as_json
from harness.support.errors import BadInput, require

ONE_OF = "one_of"


class Choices(NamedTuple):
    path: tuple[str, ...]
    values: list[Any]


def read_choices(options: Mapping[str, Any], source: str) -> tuple[dict[str, Any], tuple[Choices, ...]]:
    """Return the options with each first choice, and the choices.  Raises BadInput."""
    found = tuple(_choices_in(options, (OPTIONS,), source))
    return chosen_options(options, [Setting(path, values[0], values[0]) for path, values in found]), found


def _choices_in(table: Mapping[str, Any], outer: tuple[str, ...], source: str) -> Iterator[Choices]:
    for key, value in table.items():
        path = (*outer, key)
        if not isinstance(value, dict):
            continue
        if list(value) != [ONE_OF]:
            yield from _choices_in(value, path, source)
            continue
        place, values = ".".join((*path, ONE_OF)), value[ONE_OF]
        require(isinstance(values, list) and bool(values), source, place, "is a list of choices, such as [10000, 5]")
        try:
            yield Choices(path, as_json(values, source))
        except BadInput as error:
            raise BadInput(source, place, error.problem) from None
