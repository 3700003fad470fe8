"""Writes the parts of the manual that are generated from the code, such as the claims, checkers, options and faults.

A part stands between the lines `<!-- reference: NAME -->` and `<!-- end of reference -->`.  It is committed, so that
the pages are whole on GitHub, too.  `make reference` renews all parts, and a test fails while one is stale.

A checker is described by the docstring of its module, up to a paragraph that begins with "For maintainers:".  Where
that text names a constant of the module, the manual has the constant's value.
"""

import argparse
import inspect
import json
import re
import tomllib
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from itertools import groupby
from pathlib import Path
from types import ModuleType
from typing import Any

import msgspec
from msgspec import inspect as types

from checkers.checker import Checker, Options
from checkers.compose import CHECKERS
from docs import fault_tables
from harness.cli.arguments import GROUPS
from harness.cli.parser import build_parser
from harness.outcome.rules import RULES
from harness.plan.bundled import bundled, large
from harness.subjects.claims import GUARANTEE, TABLE, Claim, Needs
from harness.subjects.compose import keys
from harness.support.places import ROOT

DOCS = ROOT / "docs"
NOTICE = "<!-- `make reference` writes this part from the code, and drops any edit. -->"
END = "<!-- end of reference -->"
PART = re.compile(rf"^(?P<begin><!-- reference: (?P<name>[^\n]*) -->)$.*?^{END}$", re.MULTILINE | re.DOTALL)
CODE = re.compile(r"(`[^`]*`)")
ITEM = re.compile(r" {4}(?:- (?P<sentence>.*)|(?P<term>`[^`]+`(?= )|\S+(?=  )) +(?P<meaning>\S.*))")
"""The start of an item in a docstring: a dash, or a term with its meaning in a second column."""
NO_LIMIT = 10**12
"""An upper bound from here on only guards against overflow, and is not shown."""
FOR_MAINTAINERS = "\n\nFor maintainers:"
CONSTANT = re.compile(r"`?\b(?P<name>[A-Z][A-Z0-9_]{2,})\b`?")


def pages() -> list[Path]:
    """Return the pages that have a part."""
    return [page for page in sorted(DOCS.glob("*/*.md")) if "<!-- reference:" in page.read_text(encoding="utf-8")]


def fill(page: str) -> str:
    """Return the page with each part written anew.  Raises ValueError for a part with a wrong name or without end."""
    if page.count("<!-- reference:") != page.count(END):
        raise ValueError(f"each part must end with the line {END}")
    return PART.sub(_written, page)


def _written(part: re.Match[str]) -> str:
    if part["name"] not in PARTS:
        raise ValueError(f"there is no part {part['name']}; there are {', '.join(PARTS)}")
    return "\n".join([part["begin"], NOTICE, "", *PARTS[part["name"]](), END])


def renew() -> None:
    for page in pages():
        old = page.read_text(encoding="utf-8")
        if (new := fill(old)) != old:
            page.write_text(new, encoding="utf-8")
            print(f"renewed {page.relative_to(ROOT)}")


def faults(columns: Sequence[fault_tables.Column]) -> Iterator[str]:
    head = ["fault", *(f"{column.kind} `{column.backend}`" for column in columns)]
    return _table(head, fault_tables.rows(columns))


def claims() -> Iterator[str]:
    guarantee = GUARANTEE._replace(needs=Needs(faults=("partition",)))
    rows = [_claim_row("`types`", guarantee), *(_claim_row(row.when, row.claim) for row in TABLE)]
    return _table(("claim", "the file", "what must hold", "short runs", "evidence: a valid run with"), rows)


def _claim_row(when: str, claim: Claim) -> tuple[str, ...]:
    needs = claim.needs
    evidence = [f"{' or '.join(needs.faults)} that took effect" if needs.faults else "a fault that took effect"]
    if needs.faults == ("leader",):
        evidence = ["a fault at the leader"]
    if needs.campaigns:
        evidence = [f"the campaign {' or '.join(f'`{name}`' for name in needs.campaigns)}"]
    if needs.real_time:
        evidence = ["real nodes"]
    if needs.budgets:
        evidence.append("the file's budgets")
    elif needs.checker:
        evidence.append(f"the checker `{needs.checker}`")
    if needs.action:
        evidence.append(f"a successful `{needs.action}`")
    if needs.seeds:
        evidence.append("nodes that know only their seeds")
    if claim.needs_resets:
        evidence.append("and a run with [a reset or a lost reply](#resets)")
    return claim.name, when, claim.says, _names(claim.runs) or "none", "; ".join(evidence)


def rules() -> Iterator[str]:
    rows = [(f"`{rule.name}`", rule.when, rule.then, rule.reason, rule.limit.words) for rule in RULES.values()]
    return _table(("rule", "when", "then", "why", "limit for each campaign"), rows)


def compose_keys() -> Iterator[str]:
    for section in keys.TABLE:
        yield f"## {section.title}\n"
        yield from _table(("keys", "`docker`", "`sim`", "remark"), map(_compose_key_row, section.rows))


def _compose_key_row(row: keys.Row) -> tuple[str, ...]:
    harmless = _names(str(value).lower() for value in row.harmless if value)

    def cell(effect: keys.Effect) -> str:
        if harmless and effect in (keys.NAMED, keys.REFUSED):
            return f"{effect.value}, except for {harmless}"
        return effect.value

    return _names(row.keys.split()), cell(row.docker), cell(row.sim), row.remark


def campaigns() -> Iterator[str]:
    """Yield a table for each folder of bundled campaigns."""
    paths = sorted([*bundled().values(), *large().values()])
    for folder, in_folder in groupby(paths, key=lambda path: path.parent.name):
        yield f"## {folder.capitalize()}\n"
        yield from _table(("campaign", "what it shows", "faults"), map(_campaign_row, in_folder))


def _campaign_row(path: Path) -> tuple[str, str, str]:
    campaign = tomllib.loads(path.read_text(encoding="utf-8"))
    shows = _escaped(campaign["shows"])
    if anomalies := campaign.get("expect", {}).get("anomalies"):
        shows += f" It expects {_names(anomalies)}."
    kinds = {table["fault"] for table in _tables(campaign) if isinstance(table.get("fault"), str)}
    faults = sorted({"`partition`" if kind == "cut" else f"`{kind}`" for kind in kinds})
    if any("swarm" in table for table in _tables(campaign)):
        faults.insert(0, "[a swarm](sweeps.md#swarms)")
    return f"[`{path.stem}`]({_link(path)})", shows, ", ".join(faults) or "none"


def _tables(value: Any) -> Iterator[dict[str, Any]]:
    """Yield each table of a campaign at any depth, so also those among which a seed chooses."""
    if isinstance(value, dict):
        yield value
        yield from _tables(list(value.values()))
    elif isinstance(value, list):
        for item in value:
            yield from _tables(item)


def checkers() -> Iterator[str]:
    """Yield a section for each checker: the definition from its module, and its options."""
    for name, checker in sorted(CHECKERS.items()):
        module = inspect.getmodule(checker.check)
        assert module is not None
        yield f"### `{name}`\n"
        definition = _for_users(inspect.getdoc(module) or "", module)
        yield _with_bold_labels(definition) + "\n"
        if undefined := [anomaly for anomaly in checker.anomalies if f"- `{anomaly}`: " not in definition]:
            yield f"[Anomalies](#anomalies): {_names(undefined)}.\n"
        if checker.offers:
            yield f"The subject must [offer](subject.md#offers) `{checker.offers}`.\n"
        yield from _checker_options(checker)


def _for_users(docstring: str, module: ModuleType | None) -> str:
    """Return the part of a docstring that belongs in the manual, with the values of the module's constants."""

    def value_of(word: re.Match[str]) -> str:
        value = getattr(module, word["name"], None)
        if not isinstance(value, int | float):
            return word[0]
        return _with_unit(word["name"], value)

    public = docstring.partition(FOR_MAINTAINERS)[0]
    return _markdown(CONSTANT.sub(value_of, public))


def _with_bold_labels(text: str) -> str:
    return text.replace("\nUnknown:", "\n**Unknown if:**").replace("\nCannot see:", "\n**Cannot see:**")


def _with_unit(name: str, value: float) -> str:
    """Return the value of a constant with the unit that its name has, as `SLACK_NS` or `WAIT_S_MAX` do."""
    words = name.split("_")
    if "NS" in words:
        return f"{value / 1e9:,.12g} s"
    for unit in ("ms", "s", "bytes"):
        if unit.upper() in words:
            return f"{value:,.12g} {unit}"
    return f"{value:,.12g}"


def _checker_options(checker: Checker) -> Iterator[str]:
    options = types.type_info(checker.options)
    assert isinstance(options, types.StructType)
    if not options.fields:
        yield "It has no options.\n"
        return
    yield from _table(("option", "values", "default"), _option_rows(options))
    for described in reversed(checker.options.__mro__):
        if issubclass(described, Options) and described is not Options and described.__doc__:
            yield _for_users(inspect.cleandoc(described.__doc__), inspect.getmodule(described)) + "\n"


def _option_rows(options: types.StructType, prefix: str = "") -> Iterator[tuple[str, str, str]]:
    """Yield a row for each option.  A list of tables is followed by the keys of these tables."""
    for field in options.fields:
        name = prefix + field.encode_name
        yield f"`{name}`", _values(field.type), _default(field)
        item = getattr(field.type, "item_type", None)
        if isinstance(item, types.StructType):
            yield from _option_rows(item, prefix=f"{name}[].")


def _values(kind: types.Type) -> str:
    """Return the values of a type in words, as a campaign writes them in TOML."""
    match kind:
        case types.BoolType():
            return "`true` or `false`"
        case types.IntType():
            return "integer" + _range(kind)
        case types.FloatType():
            return "number" + _range(kind)
        case types.StrType():
            return "string"
        case types.LiteralType():
            return " or ".join(f"`{json.dumps(value)}`" for value in kind.values)
        case types.UnionType():
            return " or ".join(_values(part) for part in kind.types if not isinstance(part, types.NoneType))
        case types.CollectionType():
            return f"list; each item: {_values(kind.item_type)}"
        case types.DictType() | types.StructType():
            return "table"
    return type(kind).__name__.removesuffix("Type").lower()


def _range(number: types.IntType | types.FloatType) -> str:
    bounds = {"from": number.ge, "above": number.gt, "up to": number.le, "below": number.lt}
    shown = [f" {word} {bound:,}" for word, bound in bounds.items() if bound is not None and bound < NO_LIMIT]
    return "".join(shown)


def _default(field: types.Field) -> str:
    if field.required:
        return "required"
    value = field.default
    if field.default_factory is not msgspec.NODEFAULT:
        value = field.default_factory()
    if value is None:
        return "not set"
    return f"`{_toml(msgspec.to_builtins(value))}`"


def _toml(value: Any) -> str:
    if isinstance(value, dict) and value:
        return "{ " + ", ".join(f"{key} = {_toml(item)}" for key, item in value.items()) + " }"
    return json.dumps(value)


def commands() -> Iterator[str]:
    """Yield a section for each command, in the order of `knhk --help`."""
    parsers = next(action.choices for action in build_parser()._actions if action.dest == "command")
    assert isinstance(parsers, dict)
    for group, names in GROUPS.items():
        yield f"## {group.capitalize()}\n"
        for name in names:
            parser = parsers[name]
            yield f"### `knhk {name}`\n"
            yield f"{_escaped(parser.description[0].upper() + parser.description[1:])}.\n"
            arguments = [action for action in parser._actions if action.dest != "help"]
            arguments = [action for action in arguments if action.help != argparse.SUPPRESS]
            if arguments:
                yield from _table(("argument", "meaning"), ((_usage(one), _meaning(one)) for one in arguments))


def _usage(action: argparse.Action) -> str:
    """Return an argument as one types it, such as `--seed SEED` or `[CAMPAIGNS ...]`."""
    value = action.metavar or action.dest.upper()
    if not action.option_strings:
        forms = {"?": f"[{value}]", "*": f"[{value} ...]", "+": f"{value} ..."}
        return f"`{forms.get(str(action.nargs), value)}`"
    if action.nargs == 0:
        return _names(action.option_strings)
    return _names(f"{option} {value}" for option in action.option_strings)


def _meaning(action: argparse.Action) -> str:
    """Return the help of an argument, with its choices and its default unless the help has them."""
    help_text = (action.help or "").replace("%%", "%")
    parts = [_escaped(help_text)] if help_text else []
    if action.choices and not all(str(choice) in help_text for choice in action.choices):
        parts.append(f"one of {_names(action.choices)}")
    has_default = action.nargs != 0 and isinstance(action.default, str | int | float) and action.default != ""
    if has_default and "default" not in help_text:
        parts.append(f"default `{action.default}`")
    return "; ".join(parts)


def _markdown(docstring: str) -> str:
    """Return a docstring as Markdown.  Its indented items become a list, and other indented text stays as it is."""
    blocks = []
    for block in docstring.split("\n\n"):
        if not block.startswith(" "):
            blocks.append(_escaped(" ".join(block.split())))
        elif ITEM.match(block):
            blocks.append(_escaped(_list(block)))
        else:
            blocks.append(f"```text\n{inspect.cleandoc(block)}\n```")
    return "\n\n".join(blocks)


def _list(block: str) -> str:
    items: list[str] = []
    for line in block.splitlines():
        start = ITEM.fullmatch(line)
        if start is None:
            items[-1] += f" {line.strip()}"
        elif start["term"]:
            items.append(f"- {start['term']}: {start['meaning']}")
        else:
            items.append(f"- {start['sentence']}")
    return "\n".join(items)


def _escaped(text: str) -> str:
    """Return text in which only `code` is markup.  Two dashes begin an option, which becomes code."""
    pieces = CODE.split(text)
    for index in range(0, len(pieces), 2):
        plain = re.sub(r"[*\[\]|]", r"\\\g<0>", pieces[index]).replace("<", "&lt;")
        pieces[index] = re.sub(r"--[a-z][a-z-]*", r"`\g<0>`", plain)
    return "".join(pieces)


def _table(head: Sequence[str], rows: Iterable[Sequence[str]]) -> Iterator[str]:
    for row in (head, ["---"] * len(head), *rows):
        yield f"| {' | '.join(row)} |"
    yield ""


def _names(names: Iterable[str]) -> str:
    return ", ".join(f"`{name}`" for name in names)


def _link(path: Path) -> str:
    return f"../../{path.relative_to(ROOT).as_posix()}"


PARTS: dict[str, Callable[[], Iterator[str]]] = {
    "campaigns": campaigns,
    "checkers": checkers,
    "claims": claims,
    "commands": commands,
    "compose keys": compose_keys,
    "rules": rules,
    "faults of unmodified programs": partial(faults, fault_tables.UNMODIFIED),
    "faults of classes, commands and the mesh": partial(faults, fault_tables.WRITTEN_FOR_THE_HARNESS),
}

if __name__ == "__main__":
    renew()
