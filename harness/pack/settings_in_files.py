"""Reads the strings of a file of code or settings, each with the names under which it stands.

Python, YAML and JSON are parsed, because a value may be inline, wrapped or folded, or lie in a list.  Other formats are
read line by line, and so is a file that its parser refuses, such as a template.
"""

from __future__ import annotations

import ast
import re
import warnings
from collections.abc import Iterator
from contextlib import suppress
from functools import lru_cache
from pathlib import PurePath
from typing import NamedTuple

CODE = {".py", ".js", ".mjs", ".ts", ".go", ".rs", ".java", ".kt", ".rb", ".c", ".cc", ".cpp", ".cs", ".clj", ".exs"}
"""In such a file, a bare word behind a name is a variable."""
PARSED_MAX = 200_000
"""The parser of YAML is slow, so a larger file is read line by line."""
_WHOLE_LINES = (".ini", ".cfg", ".cnf", ".conf", ".properties", ".yaml", ".yml")
"""In such a file, a value without quotes may have spaces."""
_NAME = r"(?<![\w.-])(?P<name>[A-Za-z_][\w.-]{0,80})"
_QUOTED = re.compile(r"""("|')(?P<value>(?:(?!\1)[^\\\n]|\\.)*)\1""")
_WITH_QUOTES = re.compile(
    rf"""{_NAME}["'\]]{{0,2}}[ \t]*(?::[ \t]*&?\w+[ \t]*=|:=|=>|[:=])[ \t]*"""
    r"""(?:(?P<triple>"{3}|'{3})(?P<long>(?s:.){0,9999}?)(?P=triple)|"""
    r"""(?P<list>[\[(](?:[\s,]*(?:"[^"\n]*"|'[^'\n]*'))+|["'].{0,9999}))"""
)
_LINE = rf"^[ \t]*(?:- |export |ENV |ARG )?{_NAME}"
_ONE_WORD = re.compile(rf"""{_LINE}(?:[ \t]*[:=][ \t]*|[ \t]+)(?P<value>[^\s"'(\[=][^\s(]*)[ \t\r]*(?: #.*)?$""", re.M)
_WORDS = re.compile(rf"""{_LINE}[ \t]*[:=][ \t]*(?P<value>[^\s"'].*?)[ \t\r]*(?: [#;].*)?$""", re.M)
_BLOCK = re.compile(rf"{_LINE}:[ \t]*[>|][+-]?\s+(?P<value>\S.*?)[ \t\r]*$", re.M)


class Setting(NamedTuple):
    names: tuple[str, ...]
    """From the outermost table to the value's own name.  Empty for a string that has no name."""
    value: str
    line: int
    spellings: tuple[str, ...] = ()
    """How the file writes the value, line by line and without quotes."""


@lru_cache(maxsize=1)
def settings_in(text: str, file: str) -> tuple[Setting, ...]:
    import yaml

    suffix = PurePath(file).suffix.lower()
    with suppress(SyntaxError, ValueError, RecursionError, yaml.YAMLError), warnings.catch_warnings(action="ignore"):
        if suffix == ".py":
            return tuple(_of_python(ast.parse(text), (), text.encode(errors="replace").splitlines()))
        if suffix in (".yaml", ".yml", ".json") and len(text) <= PARSED_MAX:
            source = text.replace("\t", " ") if suffix == ".json" else text  # without tabs, JSON is YAML
            documents = yaml.compose_all(source, yaml.BaseLoader)
            return tuple(setting for document in documents for setting in _of_yaml(document, (), source, set()))
    return tuple(_of_lines(text, suffix))


def _of_python(node: ast.AST, names: tuple[str, ...], lines: list[bytes]) -> Iterator[Setting]:
    named: list[tuple[ast.AST, tuple[str, ...]]]
    match node:
        case ast.Constant(value=str() | bytes() as value):
            text = value if isinstance(value, str) else value.decode(errors="surrogateescape")
            yield Setting(names, text, node.lineno, _spellings_in_python(node, lines) if names else ())
            return
        case (
            ast.Assign(targets=[*_, target], value=assigned)
            | ast.AnnAssign(target=target, value=ast.expr() as assigned)
        ):
            named = [(assigned, _name_of(target))]
        case ast.keyword(arg=str(name), value=assigned):
            named = [(assigned, (name,))]
        case ast.Dict(keys=keys, values=values):
            named = [(item, (*names, *_name_of(key))) for key, item in zip(keys, values, strict=True)]
        case ast.Tuple(elts=items) | ast.List(elts=items) | ast.Set(elts=items) | ast.BoolOp(values=items):
            named = [(item, names) for item in items]
        case _:
            named = [(child, ()) for child in ast.iter_child_nodes(node)]
    for child, own_names in named:
        yield from _of_python(child, own_names, lines)


def _name_of(target: ast.AST | None) -> tuple[str, ...]:
    match target:
        case ast.Name(id=name) | ast.Attribute(attr=name) | ast.Constant(value=str(name)):
            return (name,)
        case ast.Subscript(slice=key):
            return _name_of(key)
    return ("",)


def _spellings_in_python(node: ast.Constant, lines: list[bytes]) -> tuple[str, ...]:
    own = lines[node.lineno - 1 : node.end_lineno]
    own[-1] = own[-1][: node.end_col_offset]
    own[0] = own[0][node.col_offset :]
    source = b"\n".join(own).decode(errors="replace")
    if source.endswith(('"""', "'''")):
        return ()
    return tuple(match["value"] for match in _QUOTED.finditer(source))


def _of_yaml(node: object, names: tuple[str, ...], text: str, seen: set[int]) -> Iterator[Setting]:
    """An alias of a table or a list is followed only once, because it may name its own parent."""
    import yaml

    if isinstance(node, yaml.ScalarNode):
        source = re.sub(r"^(?:[&!]\S+\s+)+", "", text[node.start_mark.index : node.end_mark.index])
        if node.style in ("|", ">"):
            source = source.partition("\n")[2]
        elif node.style:
            source = source[1:-1]
        yield Setting(names, node.value.strip(), node.start_mark.line + 1, _lines_of(source))
    elif isinstance(node, yaml.SequenceNode) and id(node) not in seen:
        seen.add(id(node))
        for item in node.value:
            yield from _of_yaml(item, names, text, seen)
    elif isinstance(node, yaml.MappingNode) and id(node) not in seen:
        seen.add(id(node))
        scalars = {key.value: item.value for key, item in node.value if isinstance(key.value, str)}
        for key, item in node.value:
            name = key.value.strip() if isinstance(key.value, str) else ""
            if name == "value" and isinstance(scalars.get("name"), str):  # as Kubernetes writes a variable
                name = scalars["name"]
            yield from _of_yaml(item, (*names, name), text, seen)


def _lines_of(source: str) -> tuple[str, ...]:
    return tuple(filter(None, map(str.strip, source.splitlines())))


def _of_lines(text: str, suffix: str) -> Iterator[Setting]:
    for number, match in _numbered(_WITH_QUOTES, text):
        if match["triple"]:
            yield Setting((match["name"],), match["long"].strip(), number, _lines_of(match["long"]))
            continue
        values = [quoted["value"] for quoted in _QUOTED.finditer(match["list"])]
        for value in values if match["list"][0] in "[(" else values[:1]:
            yield Setting((match["name"],), value, number)
    if suffix in CODE:
        return
    for pattern in (_BLOCK, _WORDS if suffix in _WHOLE_LINES else _ONE_WORD):
        for number, match in _numbered(pattern, text):
            yield Setting((match["name"],), match["value"], number)


def _numbered(pattern: re.Pattern[str], text: str) -> Iterator[tuple[int, re.Match[str]]]:
    """Yield each match with the number of its line.  The next match may begin within this one's value."""
    number, position = 1, 0
    while match := pattern.search(text, position):
        number += text.count("\n", position, match.end("name"))
        position = match.end("name")
        yield number, match
