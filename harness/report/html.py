"""HTML and SVG as text.  Everything that is not `Markup` is escaped, because names come from files and from nodes."""

from __future__ import annotations

import json
from base64 import b64encode
from collections.abc import Iterable, Sequence
from hashlib import sha256
from importlib.resources import files
from typing import Any

from markupsafe import Markup as Markup
from markupsafe import escape

from checkers.verdict import Validity
from harness.support.output import plain

SIGNS = {"valid": "✓", "invalid": "✗", "unknown": "?"}
EMPTY = ("br", "circle", "input", "line", "link", "meta", "path", "rect")


def tag(name: str, /, *children: str | None, **attributes: Any) -> Markup:
    """An element of HTML or SVG.  `class_` stands for the attribute `class`, and `stroke_width` for `stroke-width`.

    None is left out, as a child and as the value of an attribute.
    """
    said = "".join(
        f' {key.rstrip("_").replace("_", "-")}="{escape(plain(str(value)))}"'
        for key, value in attributes.items()
        if value is not None
    )
    if name in EMPTY:
        return Markup(f"<{name}{said}/>")
    return Markup(f"<{name}{said}>{joined(*children)}</{name}>")


def joined(*children: str | None) -> Markup:
    """The children as one text.  Those that are no Markup are escaped, and None is left out."""
    return Markup().join(one if isinstance(one, Markup) else plain(one) for one in children if one is not None)


def validity(name: Validity) -> Markup:
    """A verdict as HTML, with a sign for readers who do not see its colour."""
    return tag("span", f"{SIGNS[name]} {name}", class_=name)


def command(text: str) -> Markup:
    """A command line as HTML.  One click selects it for copying."""
    return tag("pre", text, class_="command")


def lines(texts: Iterable[str]) -> Markup:
    return tag("pre", Markup("\n").join(map(joined, texts)))


def table(heads: Sequence[str], rows: Iterable[Sequence[str]], *, numbers: int = 0) -> Markup:
    """A table.  Its last `numbers` columns are aligned to the right."""
    classes = [None] * (len(heads) - numbers) + ["number"] * numbers
    head = tag("tr", *(tag("th", one, class_=of) for one, of in zip(heads, classes, strict=True)))
    body = [tag("tr", *(tag("td", one, class_=of) for one, of in zip(row, classes, strict=True))) for row in rows]
    return tag("div", tag("table", tag("thead", head), tag("tbody", *body)), class_="scroll", tabindex="0")


def data(name: str, value: Any) -> Markup:
    """Data that a script of the page reads as JSON."""
    text = json.dumps(value, separators=(",", ":")).replace("<", "\\u003c")
    return Markup(f'<script type="application/json" id="{name}">{text}</script>')


def page(title: str, *body: str | None, scripts: tuple[str, ...] = (), styles: tuple[str, ...] = ()) -> str:
    """A whole page.  It contains its scripts and styles, and the browser runs no other script and loads nothing."""
    code = [asset(name) for name in scripts]
    allowed = " ".join(f"'sha256-{b64encode(sha256(one.encode()).digest()).decode()}'" for one in code) or "'none'"
    policy = f"default-src 'none'; img-src data:; style-src 'unsafe-inline'; script-src {allowed}"
    head = tag(
        "head",
        tag("meta", charset="utf-8"),
        tag("meta", http_equiv="Content-Security-Policy", content=policy),
        tag("meta", name="viewport", content="width=device-width, initial-scale=1"),
        tag("link", rel="icon", href="data:,"),
        tag("title", title),
        tag("style", Markup("\n".join(asset(name) for name in ("style.css", *styles)))),
    )
    end = [tag("script", Markup(one)) for one in code]
    document = tag("html", head, tag("body", *body, *end), lang="en")
    return f"<!doctype html>\n{document}\n"


def asset(name: str) -> str:
    """The text of a file in `assets/`."""
    return (files("harness.report") / "assets" / name).read_text("utf-8")
