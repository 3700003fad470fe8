"""The values of the secrets and configs that a project takes from variables.

`docker compose config` prints only the variable's name, and the project that a run writes has no `.env`.  So each value
is asked from Compose, and kept in its entry.  A run passes it in Compose's environment, and writes it to no file.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Sequence
from typing import NamedTuple

from harness.subjects.compose.project import Spec

SECTIONS = ("secrets", "configs")
VALUE = "x-knhk-value"
QUESTION = "x-knhk-variables"
OF_AN_INCLUDE = "x-#value"
"""Here Compose keeps the value of a secret that an included project has read from its own `.env`."""

Ask = Callable[[Sequence[str], Sequence[str], str], Spec]
"""Returns what `docker compose OPTIONS config CONFIG_OPTIONS` prints with this standard input; nothing if it fails."""


def add_values(config: Spec, ask: Ask) -> None:
    """Give each entry with `environment` its value.  If the variable is not set, Compose says so at the start."""
    entries = [entry for section in SECTIONS for entry in config.get(section, {}).values() if "environment" in entry]
    variables = {entry["environment"] for entry in entries if re.fullmatch(r"[A-Za-z_]\w*", entry["environment"])}
    if not variables:
        return
    # Compose fills in the variables of a further file.  The prefix tells an empty variable from one that is not set.
    question = {name: f"${{{name}+=}}${{{name}-}}" for name in variables}
    answers = ask(["--file", "-"], [], json.dumps({QUESTION: question})).get(QUESTION, {})
    for entry in entries:
        if answer := answers.get(entry["environment"]):
            entry[VALUE] = answer.removeprefix("=").replace("$$", "$")
    if any(VALUE not in entry for entry in entries):
        _add_values_of_includes(config, ask([], ["--no-interpolate"], ""))


def _add_values_of_includes(config: Spec, uninterpolated: Spec) -> None:
    for name, entry in config.get("secrets", {}).items():
        value = uninterpolated.get("secrets", {}).get(name, {}).get(OF_AN_INCLUDE)
        if value is not None:
            entry.setdefault(VALUE, value)


class Secrets(NamedTuple):
    sections: Spec
    """The keys `secrets` and `configs` of a project, without any value."""
    environment: dict[str, str]
    """The variables that these name."""


def secrets_of(config: Spec) -> Secrets:
    """The variables get new names, because two included projects may each have their own value for one name."""
    sections: Spec = {}
    environment: dict[str, str] = {}
    for section in SECTIONS:
        for name, entry in config.get(section, {}).items():
            written = sections.setdefault(section, {})[name] = dict(entry)
            if VALUE in written:
                written["environment"] = f"KNHK_SECRET_{len(environment)}"
                environment[written["environment"]] = written.pop(VALUE)
    return Secrets(sections, environment)
