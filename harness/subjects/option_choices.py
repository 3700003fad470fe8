"""Reads the choices in a subject's `options`, such as `snapshot_every = { one_of = [10000, 5] }`."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Any, NamedTuple

from harness.plan.settings import OPTIONS, Setting, chosen_options
from harness.plan.workloads.workload import as_json
from harness.support.errors import BadInput

ONE_OF = "one_of"


class Choices(NamedTuple):
    path: tuple[str, ...]
    values: list[Any]


def read_choices(options: Mapping[str, Any], source: str) -> tuple[dict[str, Any], tuple[Choices, ...]]:
    """Return the options with each first choice, and the choices.

    A table whose `one_of` is no list of JSON values stays as it is, because it may be meant for the adapter.
    """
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
        values = value[ONE_OF]
        if isinstance(values, list) and values:
            with suppress(BadInput):  # a plan cannot hold such a value, so the table is no choice
                yield Choices(path, as_json(values, source))
