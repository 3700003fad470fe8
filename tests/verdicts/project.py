"""Writes a cell as a project: a folder in which `knhk sweep --for 2m` runs it."""

from __future__ import annotations

import inspect
import json
import shutil
from collections.abc import Mapping
from pathlib import Path
from string import Template

from verdicts.cell import SYSTEMS, Cell
from verdicts.program.machines import MACHINES, WITHOUT_KEY, actions_of
from verdicts.variations import VARIATIONS, Style

PROGRAM = Path(__file__).with_name("program")


def write_project(cell: Cell, folder: Path, advised: Mapping[str, str], options: Mapping[str, float] = {}) -> None:
    """`advised` has further keys of the subject's file, with their values in TOML.  `options` replace the cell's."""
    shutil.copytree(PROGRAM, folder / "program", dirs_exist_ok=True)
    style = VARIATIONS[cell.variation].style
    files = style.files([_method(cell.type, action, style) for action in actions_of(cell.type)])
    files["subject.toml"] = _subject_file(cell, advised, options)
    files["pyproject.toml"] = '[tool.knhk]\nsubject = "subject.toml"\n'
    for name, text in files.items():
        (folder / name).write_text(text)


def _method(type_name: str, action: str, style: Style) -> str:
    _self, *names = inspect.signature(getattr(MACHINES[type_name], action)).parameters
    if action in WITHOUT_KEY:
        arguments = ['""', *names]
    else:
        arguments = names = ["key", *names]
    return Template(style.method).substitute(
        action=action,
        parameters=", ".join(["self", *(name + style.annotation for name in names)]),
        arguments=", ".join([f'"{action}"', *arguments]),
    )


def _subject_file(cell: Cell, advised: Mapping[str, str], other_options: Mapping[str, float]) -> str:
    variation = VARIATIONS[cell.variation]
    types = [name for name in (cell.type, variation.further_type) if name]
    lines = [f'name = "{cell.system}"', 'adapter = "adapter.py"', f"types = {json.dumps(types)}"]
    lines.append(variation.settings or SYSTEMS[cell.system].settings)
    if cell.is_fresh:
        lines.append('consistency = "linearizable"')
    if cell.type == "owned-keys":
        lines.append("owned_keys.durable = true")
    lines += [f"{key} = {value}" for key, value in advised.items()]
    options = {"system": cell.system, "type": cell.type, **variation.options, **other_options}
    if cell.defect is not None:
        options |= cell.defect._asdict()
    lines += ["", "[options]", *(f"{key} = {json.dumps(value)}" for key, value in options.items())]
    return "\n".join(lines) + "\n"
