"""Lists what a checkout offers to users.  To pin a release, run this in its checkout:

PYTHONPATH=.:api python tests/released/surface.py > tests/released/RELEASE/surface.txt

Each line has a place and its words.  A later checkout must list each word at the same place.  Only what the manual
calls public is listed (docs/reference/commands.md), and the path of each module.  The surfaces of 0.1.0 also have
internal names.
"""

from __future__ import annotations

import argparse
import inspect
import re
import tomllib
from collections.abc import Callable, Iterator
from importlib import import_module
from pathlib import Path

import msgspec

import knhk
import knhk_mesh
from checkers.compose import CHECKERS
from harness import project
from harness.cli.parser import build_parser
from harness.plan.bundled import RENAMED, campaign_file
from harness.plan.campaign import Campaign
from harness.subjects.subject import Subject
from knhk_mesh.settings import NodeFile

PACKAGES = ("checkers", "faults", "harness", "knhk_mesh")
OF_THE_MACHINE = ("--jobs", "--bugs")
"""The defaults of these flags depend on the machine."""


def commands(root: Path) -> Iterator[tuple[str, list[str]]]:
    """Yield the scripts, the make targets, the campaigns, and the flags of each command."""
    yield "scripts", list(tomllib.loads((root / "pyproject.toml").read_text())["project"]["scripts"])
    yield "make", re.findall(r"^([a-z]+):", (root / "Makefile").read_text(), re.MULTILINE)
    yield "campaigns", [path.stem for path in (root / "harness/campaigns").rglob("*.toml")]
    yield "campaigns", [old for old in RENAMED if campaign_file(Path(old)).is_file()]
    yield from _flags("knhk", build_parser())
    plugin = "".join(path.read_text() for path in _modules(root) if "pytest" in path.name)
    yield "pytest", re.findall(r'addoption\(\s*"([\w-]+)"', plugin)
    for program in ("knhk_mesh", "faults/relay_udp"):
        source = (root / program / "__main__.py").read_text()
        yield program, re.findall(r'add_(?:parser\(\s*"|argument\(\s*"(?=-))([\w-]+)"', source)


def _flags(command: str, parser: argparse.ArgumentParser) -> Iterator[tuple[str, list[str]]]:
    yield command, [flag for action in parser._actions for flag in action.option_strings]
    for action in parser._actions:
        for flag in action.option_strings:
            default = None if flag in OF_THE_MACHINE or action.default == argparse.SUPPRESS else action.default
            yield f"{command} {flag}", [*_default("default", default), *map(str, action.choices or ())]
    for action in parser._actions:
        if isinstance(action, argparse._SubParsersAction):
            for name, subparser in action.choices.items():
                yield from _flags(f"{command} {name}", subparser)


def _modules(root: Path) -> list[Path]:
    return sorted([*root.glob("*.py"), *(path for package in PACKAGES for path in (root / package).rglob("*.py"))])


def _default(name: str, value: object) -> list[str]:
    """The words for a default.  None stands for a default that is computed, and a list may grow."""
    if isinstance(value, tuple | list):
        return [word for item in value for word in _default(f"{name}[]", item)]
    return [f"{name}={value}".replace(" ", "_")] if isinstance(value, str | int | float | Path) else []


def tables() -> Iterator[tuple[str, list[str]]]:
    """Yield the keys of each TOML table, with their defaults and their choices."""
    files = {"campaign": Campaign, "subject": Subject, "tool.knhk": project._Table, "node": NodeFile}
    for name, shape in (files | {f"check {name}": checker.options for name, checker in CHECKERS.items()}).items():
        yield from _keys(f"toml {name}", msgspec.inspect.type_info(shape))


def _keys(place: str, shape: msgspec.inspect.Type) -> Iterator[tuple[str, list[str]]]:
    if isinstance(shape, msgspec.inspect.StructType):
        place += f"({shape.tag})" if shape.tag else ""
        for field in shape.fields:
            name = field.encode_name
            yield place, [name, *([] if field.required else [f"{name}?"]), *_default(name, field.default)]
            yield from _keys(f"{place}.{name}", field.type)
    elif isinstance(shape, msgspec.inspect.LiteralType):
        yield place, [str(value) for value in shape.values]
    for inner in (*getattr(shape, "types", ()), *filter(None, [getattr(shape, "item_type", None)])):
        yield from _keys(place, inner)


def calls(is_public: Callable[[str], bool] = lambda pattern: True) -> Iterator[tuple[str, list[str]]]:
    """Yield the arguments of what we offer.  `is_public` says whether the manual has a regular expression."""
    packages = {"knhk": knhk, "knhk.node": knhk.node, "knhk_mesh": knhk_mesh}
    offered = {f"{path}.{name}": getattr(module, name) for path, module in packages.items() for name in _own(module)}
    for name, value in offered.items():
        if inspect.isfunction(value) or (inspect.isclass(value) and is_public(rf"\b{value.__name__}\(")):
            yield f"call {name}", _arguments(value)
        if inspect.isclass(value):
            known = {*dir(value), *inspect.get_annotations(value)} - {*dir(Exception), *dir(tuple)}
            members = [one for one in known if one[0] != "_" and is_public(rf"[`.]{one}[`(]|node\.{one}\b")]
            yield f"class {name}", members
            for member in members:
                if inspect.isfunction(method := getattr(value, member, None)):
                    yield f"call {name}.{member}", _arguments(method)


def _arguments(function: Callable[..., object]) -> list[str]:
    try:
        parameters = inspect.signature(function).parameters.values()
    except ValueError:  # an exception without its own constructor
        return []
    words = []
    for position, parameter in enumerate(parameters):
        if parameter.kind in (parameter.VAR_POSITIONAL, parameter.VAR_KEYWORD):
            words.append("*" if parameter.kind == parameter.VAR_POSITIONAL else "**")
        elif not parameter.name.startswith("_"):
            words += [parameter.name, *_default(parameter.name, parameter.default)]
            words += [] if parameter.default is parameter.empty else [f"{parameter.name}?"]
            words += [] if parameter.kind == parameter.KEYWORD_ONLY else [f"{parameter.name}@{position}"]
    return words


def _own(module: object) -> list[str]:
    """The names that a module exports, or else defines."""
    if hasattr(module, "__all__"):
        return module.__all__
    return re.findall(r"^(?:class |def |(?=\w+ = ))([A-Za-z]\w*)", inspect.getsource(module), re.MULTILINE)


def imports(manual: str) -> Iterator[tuple[str, list[str]]]:
    """Yield the names of `knhk` and `knhk_mesh`, and of the modules that the manual imports from."""
    for module in {"knhk", "knhk_mesh", *re.findall(rf"from ((?:{'|'.join(PACKAGES)})[\w.]*) import", manual)}:
        yield f"import {module}", _own(import_module(module))


def module_paths(root: Path) -> Iterator[tuple[str, list[str]]]:
    """Yield each module without names, so that only its path is pinned."""
    for file in (*_modules(root), *root.glob("api/knhk/*.py")):
        path = ".".join(file.relative_to(root).with_suffix("").parts).removeprefix("api.").removesuffix(".__init__")
        if file.name != "conftest.py":
            yield f"import {path}", []


def by_place(*found: tuple[str, list[str]]) -> dict[str, set[str]]:
    places: dict[str, set[str]] = {}
    for place, words in found:
        # A choice such as "n - f" is several words in surface.txt.
        places.setdefault(place, set()).update(" ".join(words).split())
    return places


if __name__ == "__main__":
    text = "".join(page.read_text() for page in (Path("README.md"), *Path("docs").rglob("*.md")))
    public = calls(lambda pattern: re.search(pattern, text) is not None)
    places = by_place(*commands(Path()), *tables(), *public, *imports(text), *module_paths(Path()))
    for place, offered in sorted(places.items()):
        if offered or place.startswith("import "):
            print(f"{place}:", *sorted(offered))
