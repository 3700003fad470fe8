"""The signs of the sequence diagram, and its legend.  Each sign has one meaning."""

from __future__ import annotations

from collections.abc import Sequence

from harness.backends.simulator.messages import LIE
from harness.report.html import Markup, joined, tag
from harness.report.marks import Mark
from harness.report.messages import LOST

WIDTH, HEIGHT = 34, 22
"""The size of a sign in the legend."""


def bar(x: float, top: float, bottom: float) -> Markup:
    return tag("rect", x=x - 4, y=top, width=8, height=bottom - top, class_="bar")


def band(x: float, y: float, width: float, height: float) -> Markup:
    return tag("rect", x=x, y=y, width=width, height=height, rx=4, class_="band")


def arrow(x1: float, y1: float, x2: float, y2: float) -> Markup:
    return tag("line", x1=x1, y1=y1, x2=x2, y2=y2, class_="arrow", marker_end="url(#tip)")


def lie(x1: float, y1: float, x2: float, y2: float) -> Markup:
    return tag("line", x1=x1, y1=y1, x2=x2, y2=y2, class_="arrow false", marker_end="url(#false-tip)")


def lost(x1: float, y1: float, x2: float, y2: float) -> Markup:
    line = tag("line", x1=x1, y1=y1, x2=x2, y2=y2, class_="lost")
    return joined(line, tag("path", d=f"M{x2} {y2 - 7}v14", class_="stop"))


def number(x: float, y: float, place: int) -> Markup:
    circle = tag("circle", cx=x, cy=y, r=10, class_="cited")
    return joined(circle, tag("text", str(place), x=x, y=y + 4.5, class_="number"))


def point(kind: str, x: float, y: float) -> Markup | None:
    """The sign of a mark without a number.  The arrow of a message needs none."""
    if kind == "invoke":
        return tag("path", d=f"M{x - 8} {y}h16", class_="begin")
    if kind == "lie":
        return tag("path", d=f"M{x} {y - 8}l8 14h-16z", class_="lies")
    if kind in ("ok", "failed"):
        return tag("circle", cx=x, cy=y, r=5, class_="done" if kind == "ok" else "undone")
    return None if kind == "send" else tag("path", d=f"M{x} {y - 6}l6 6l-6 6l-6 -6z", class_="happens")


def is_lie(mark: Mark) -> bool:
    return mark.message is not None and mark.message.label.startswith(LIE)


def legend(marks: Sequence[Mark], *, named: bool, messages: bool) -> Markup:
    """Explain the signs that `marks` use.  With `messages`, arrows are messages.  With `named`, a name is red."""
    kinds = {mark.kind for mark in marks}
    plain = {mark.kind for mark in marks if not mark.number}
    x, y = WIDTH / 2, HEIGHT / 2
    entries = [
        (any(mark.number for mark in marks), number(x, y, 1), "the events that contradict each other, in time order"),
        (named, tag("text", "node", x=0, y=y + 4, class_="head named"), "a node that the anomaly names"),
        (
            "invoke" in kinds,
            joined(bar(x, 2, HEIGHT), point("invoke", x, 2)),
            "an operation, from invocation to completion",
        ),
        ("ok" in plain, point("ok", x, y), "it succeeded"),
        ("failed" in plain, point("failed", x, y), "it was refused, or had no answer"),
        (bool({"event", "arrival"} & plain), point("event", x, y), "an event of a node"),
        (messages or "arrival" in kinds, arrow(0, y, WIDTH, y), "a message" if messages else "a write reaches a node"),
        (any(mark.message and mark.message.fate in LOST for mark in marks), lost(0, y, WIDTH - 2, y), "a lost message"),
        ("lie" in kinds, point("lie", x, y), "a Byzantine strategy begins"),
        (any(is_lie(mark) for mark in marks), lie(0, y, WIDTH, y), "a message that a Byzantine node has forged"),
        ("injected" in kinds, band(1, 1, WIDTH - 2, HEIGHT - 2), "a fault is active"),
    ]
    items = [
        tag("li", tag("svg", sign, width=WIDTH, height=HEIGHT, class_="sequence", aria_hidden="true"), meaning)
        for is_used, sign, meaning in entries
        if is_used
    ]
    return tag("ul", *items, tag("li", "Time goes down, not to scale."), class_="legend")
