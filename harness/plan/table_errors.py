"""Words msgspec's errors about tables in the terms of TOML, and says what would be right.

msgspec finds the mistake, but its message has Python's names for types, and `[...]` for a name that the user chose.
This module follows the message's path through the data and through the structs, which give the keys and the choices.
A struct lists in `NOT_KEYS` the fields that only the harness sets, so that they are never suggested.
"""

from __future__ import annotations

import re
from bisect import bisect_left
from collections.abc import Iterator, Sequence
from itertools import islice
from typing import Any

import msgspec
from msgspec import inspect

from checkers.words import clip
from harness.support.toml_file import AT_THE_TOP, NAME_CHARACTERS_MAX, did_you_mean, nearest, spelt

KeyPath = tuple[str | int, ...]
_MESSAGE = re.compile(r"(?P<problem>.*?)(?: - at (?P<of_key>`key` in )?`\$(?P<path>[^`]*)`)?", re.DOTALL)
_STEP = re.compile(r"\.([^.\[]+)|\[(\d+)\]|\[\.\.\.\]")
_TYPES = {
    "object": "a table",
    "array": "an array",
    "str": "a string",
    "int": "an integer",
    "float": "a float",
    "bool": "a boolean",
    "null": "None",
}
_WANTED_TYPES = _TYPES | {"float": "a number", "bool": "true or false"}
_BOUNDS = {">=": "at least", "<=": "at most", ">": "above", "<": "below"}


def explain(message: str, data: Any, shape: Any, *, in_file: bool) -> tuple[str, str]:
    """Return the place and the problem for the `message` with which msgspec has refused `data` as a `shape`.

    `in_file` says that `data` is a whole file, so that a key may belong in another of its tables.
    """
    try:
        return _explain(message, data, shape, in_file)
    except (LookupError, TypeError):  # the name of a key can look like the end of msgspec's message
        return "", message


def _explain(message: str, data: Any, shape: Any, in_file: bool) -> tuple[str, str]:
    parts = _MESSAGE.fullmatch(message)
    assert parts is not None
    problem = parts["problem"]
    path = _path(parts["path"] or "", message, data, shape, of_key=bool(parts["of_key"]))
    root = inspect.type_info(shape)
    kinds = _kinds_at(root, data, path)
    value = _value_at(data, path)
    structs = [kind for kind in kinds if isinstance(kind, inspect.StructType)]
    if path and path[0] in getattr(shape, "NOT_KEYS", ()):
        return _place(path[:1]), "unknown key"
    if parts["of_key"]:
        outer = _kinds_at(root, data, path[:-1])
        keys = [key for kind in outer if isinstance(kind, inspect.DictType) for key in _choices([kind.key_type])]
        return _place(path), _unknown(str(path[-1]), "key", keys) if keys else f"is no valid key: {problem}"
    if structs and (found := re.fullmatch(r"Object contains unknown field `(.*)`", problem, re.DOTALL)):
        homes = list(_homes(found[1], root)) if in_file else []
        return _place((*path, found[1])), _unknown_key(found[1], value, structs[0], homes)
    if structs and (found := re.fullmatch(r"Object missing required field `(.*)`", problem)):
        others = set(value).difference(*map(keys_of, structs))
        if misspelt := nearest(found[1], sorted(others)):
            return _place((*path, misspelt)), _unknown(misspelt, "key", [found[1]])
        return _place((*path, found[1])), "is required, but missing"
    if re.match(r"Invalid (enum )?value", problem) and (choices := _choices(kinds)):
        return _place(path), f"unknown value {_shown(value)}; one of {', '.join(choices)}"
    if found := re.fullmatch(r"Expected `([^`]+)`, got `([^`]+)`", problem):
        header = _right_header(value, kinds, path) if in_file else ""
        return _place(path), _wrong_type(found[1], found[2], kinds) + header
    return _place(path), _beyond_limit(problem, value)


def keys_of(struct: inspect.StructType) -> list[str]:
    """Return the keys that a user may write in this table."""
    names = [struct.tag_field, *(field.encode_name for field in struct.fields)]
    return [name for name in names if name and name not in getattr(struct.cls, "NOT_KEYS", ())]


def _path(written: str, message: str, data: Any, shape: Any, *, of_key: bool) -> KeyPath:
    """Return msgspec's path with the name for each `[...]`, and with the wrong key if the error is `of_key`."""
    path: KeyPath = ()
    for key, index in _STEP.findall(written + ("[...]" if of_key else "")):
        if key or index:
            path += (key or int(index),)
            continue
        table = _value_at(data, path)
        name = _wrong_name(message, data, shape, path)
        data = _replaced(data, path, {name: table[name]})  # later entries may have the same mistake
        path += (name,)
    return path


def _wrong_name(message: str, data: Any, shape: Any, path: KeyPath) -> Any:
    """Return the name of the entry that causes the error in the table at `path`.

    msgspec reads the entries in order, so this is the last one of the shortest beginning that has the same error.
    """
    table = _value_at(data, path)

    def has_error(last: int) -> bool:
        try:
            msgspec.convert(_replaced(data, path, dict(islice(table.items(), last + 1))), shape, str_keys=True)
        except msgspec.ValidationError as error:
            return str(error) == message
        return False

    return list(table)[bisect_left(range(len(table) - 1), True, key=has_error)]


def _value_at(data: Any, path: KeyPath) -> Any:
    for step in path:
        data = list(data)[step] if isinstance(step, int) and not isinstance(data, dict) else data[step]
    return data


def _replaced(data: Any, path: KeyPath, value: Any) -> Any:
    if not path:
        return value
    copy: Any = dict(data) if isinstance(data, dict) else list(data)
    copy[path[0]] = _replaced(copy[path[0]], path[1:], value)
    return copy


def _place(path: KeyPath) -> str:
    steps = (f"[{step}]" if isinstance(step, int) else f".{spelt(str(step))}" for step in path)
    return "".join(steps).removeprefix(".")


def _members(kind: inspect.Type) -> list[inspect.Type]:
    """Return the types of a union, or the one type."""
    if isinstance(kind, inspect.Metadata):
        return _members(kind.type)
    if isinstance(kind, inspect.UnionType):
        return [member for part in kind.types for member in _members(part)]
    return [kind]


def _kinds_at(root: inspect.Type, data: Any, path: KeyPath) -> list[inspect.Type]:
    """Return the types that the value at `path` may have."""
    kinds = _tagged(_members(root), data)
    for step in path:
        data = _value_at(data, (step,))
        inner = [member for kind in kinds for part in _inside(kind, step) for member in _members(part)]
        kinds = _tagged(inner, data)
    return kinds


def _tagged(kinds: list[inspect.Type], value: Any) -> list[inspect.Type]:
    """Return the struct that the table chooses by its tag, such as `fault = "kill"`, or else all `kinds`."""
    for kind in kinds:
        if not (isinstance(kind, inspect.StructType) and isinstance(value, dict)):
            continue
        if kind.tag_field and value.get(kind.tag_field) == kind.tag:
            return [kind]
    return kinds


def _inside(kind: inspect.Type, step: str | int) -> Iterator[inspect.Type]:
    if isinstance(kind, inspect.StructType):
        if step == kind.tag_field:
            yield inspect.LiteralType((str(kind.tag),))
        yield from (field.type for field in kind.fields if field.encode_name == step)
    elif isinstance(kind, inspect.DictType):
        yield kind.value_type
    elif isinstance(kind, inspect.CollectionType):
        yield kind.item_type
    elif isinstance(kind, inspect.TupleType) and isinstance(step, int):
        yield from kind.item_types[step : step + 1]


def _choices(kinds: Sequence[inspect.Type]) -> list[str]:
    literals = [kind for kind in kinds if isinstance(kind, inspect.LiteralType)]
    return [str(value) or '""' for literal in literals for value in literal.values]


def _homes(key: str, kind: inspect.Type, name: str = "", outer: tuple[type, ...] = ()) -> Iterator[str]:
    """Yield each table of the file that has `key`, as "in [cluster]".  `name` is the dotted name of `kind`."""
    for member in _members(kind):
        if isinstance(member, inspect.DictType):
            yield from _homes(key, member.value_type, f"{name}.NAME", outer)
        elif isinstance(member, inspect.CollectionType):
            for home in _homes(key, member.item_type, name, outer):
                yield home.replace(f"[{name}]", f"[[{name}]]")
        elif isinstance(member, inspect.StructType) and member.cls not in outer:
            keys = keys_of(member)
            if key in keys:
                yield f"in [{name}]" if name else AT_THE_TOP
            for field in member.fields:
                if field.encode_name in keys:
                    inner = f"{name}.{field.encode_name}".removeprefix(".")
                    yield from _homes(key, field.type, inner, (*outer, member.cls))


def _is_table(value: Any) -> bool:
    """Whether `value` is a table, or an array of tables."""
    return isinstance(value[0] if isinstance(value, list) and value else value, dict)


def _unknown_key(key: str, table: dict[str, Any], struct: inspect.StructType, homes: list[str]) -> str:
    keys = keys_of(struct)
    value = table[key]
    noun = "table" if _is_table(value) else "key"
    if struct.tag_field:
        noun += f" for this {struct.tag_field}"
        homes = [home for home in homes if home != f"in [[{struct.tag_field}s]]"]  # it is there, but of another kind
    similar = nearest(key, [other for other in keys if other not in table])
    if _is_table(value) and AT_THE_TOP in homes:
        return f"unknown {noun} here; write " + (f"[[{key}]]" if isinstance(value, list) else f"[{key}]")
    if not homes or (_is_table(value) and similar):
        return _unknown(key, noun, keys)
    problem = f"unknown {noun}; it belongs {', or '.join(dict.fromkeys(homes))}"
    return f'{problem}, or did you mean "{similar}"?' if similar else problem


def _unknown(key: str, noun: str, keys: Sequence[str]) -> str:
    if suggestion := did_you_mean(key, keys):
        return f"unknown {noun}{suggestion}"
    return f"unknown {noun}; the keys are {', '.join(keys)}" if keys else f"unknown {noun}; this table has no keys"


def _wrong_type(wanted: str, found: str, kinds: Sequence[inspect.Type]) -> str:
    names = [name for name in wanted.split(" | ") if name != "null" and not (name == "int" and "float" in wanted)]
    right = " or ".join(_WANTED_TYPES.get(name, f"a {name}") for name in names)
    problem = f"must be {right}, not {_TYPES.get(found, f'a {found}')}"
    choices = _choices(kinds)
    return f"{problem}; one of {', '.join(choices)}" if choices else problem


def _right_header(value: Any, kinds: Sequence[inspect.Type], path: KeyPath) -> str:
    """Return the end of the message if a table has the wrong number of brackets, or ""."""
    if not (_is_table(value) and path and isinstance(path[-1], str)):
        return ""
    name = ".".join(spelt(step) for step in path if isinstance(step, str))
    if isinstance(value, list):
        is_table = any(isinstance(kind, inspect.StructType | inspect.DictType) for kind in kinds)
        return f"; write [{name}]" if is_table else ""
    items = [item for kind in kinds if isinstance(kind, inspect.CollectionType) for item in _members(kind.item_type)]
    return f"; write [[{name}]]" if any(isinstance(item, inspect.StructType) for item in items) else ""


def _beyond_limit(problem: str, value: Any) -> str:
    """Word an error about a number's range or a length.  Any other problem is a struct's own message, and stays."""
    if found := re.fullmatch(r"Expected `(?:int|float)` ([<>]=?) (\S+)", problem):
        return f"must be {_BOUNDS[found[1]]} {found[2].removesuffix('.0')}, not {_shown(value)}"
    if found := re.fullmatch(r"Expected `\w+` of length (?:([<>]=?) )?(\d+)(?:, got \d+)?", problem):
        return f"must have a length of {_BOUNDS.get(found[1], 'exactly')} {found[2]}, not {len(value)}"
    if found := re.fullmatch(r"Expected `str` matching regex (.*)", problem):
        return f"must match the regular expression {found[1]}"
    return problem


def _shown(value: Any) -> str:
    text = clip(str(value), NAME_CHARACTERS_MAX)
    return f'"{text}"' if isinstance(value, str) else text
