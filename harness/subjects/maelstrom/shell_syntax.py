"""Splits pasted text into shell commands and their words.  The words keep their quotes and variables.

The text comes from a script, a Makefile, a README or a CI file, so it is more than a shell would take: prompts, make's
`@`, placeholders with spaces, and options on lines of their own.  `shlex` knows none of these, and forgets the quotes
that decide whether a variable is one word.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Literal, NamedTuple

from harness.support.errors import BadInput

SOURCE = "--maelstrom"
DASHES = "\u2010\u2011\u2012\u2013\u2014\u2015\u2212"
"""A web page or a word processor puts these in place of one or two hyphens."""
_PLAIN_CHARACTERS = str.maketrans(
    dict.fromkeys("\u2018\u2019\u201a", "'") | dict.fromkeys("\u201c\u201d\u201e", '"')
    | dict.fromkeys("\ufeff\u200b\u200c\u200d\u2060\u00ad", "")
)  # fmt: skip

TEMPLATE = r"\$?\{\{.{0,200}?\}\}"
VARIABLE = r"\$\$?(?:\((?:[^()\n]|\([^()\n]*\))*\)|\{[^}\n]*\}|\w+|[@*#?<^])|`[^`\n]+`"
PIECE = re.compile(
    rf"""(?P<single>'[^']*')
    | (?P<double>"(?:\\.|[^"\\])*")
    | (?P<placeholder>{TEMPLATE} | <[^\s<>&|;][^<>&|;\n]{{0,200}}(?<!\s)> | \[[^\s\]][^\]\n]{{0,200}}\]
        | \{{[\w.,-]+\}} | %\w+% | \.\.\. | \u2026 | \*)
    | (?P<variable>{VARIABLE})
    | (?P<escaped>\\[^\w.\n])
    | (?P<plain>(?![\\`^][ \t]*\n)[^\s;&|<>()'"])""",
    re.VERBOSE,
)
"""A part of a word.  A backslash before a letter is plain, because it is most likely from a path of Windows."""

_OPTION = rf"(?:--\w|-?[{DASHES}]|-[wn]\s)"
_GAP = re.compile(
    rf"""[ \t]+
    | \#[^\n]*                                              # a comment
    | \n (?:\s | // | >[ \t] | \#[^\n]*\n)*+ (?={_OPTION})  # the next line begins with an option
    | \\[ \t]*\n (?:[ \t]*(?://|>)[ \t]+(?={_OPTION}))?     # a continuation
    | (?<=\s) [`^][ \t]*\n                                  # a continuation of Windows
    | (?<=\s) \\(?=\s)                                      # one that has lost its line break
    """,
    re.VERBOSE,
)
_LINE_START = re.compile(
    r"""(?:[ \t]+
    | (?:[$%>*\u276f\u279c-] | \w\S*@\S+[$\#%])[ \t]              # a prompt, or an item of a list
    | (?:RUN|CMD)[ \t](?![ \t]*[:?]*=)                            # a Dockerfile
    | (?i:run|cmd|command|script): (?:[ \t]*[|>]-?[ \t]*(?=\n))?  # a key of YAML
    | [@+-]+(?=[^\s@+-])                                          # make's marks
    | //[/!]?[ \t]                                                # a comment in a program
    | (?:```|~~~)\w*[ \t]*(?=\n)                                  # a fence of Markdown
    )*""",
    re.VERBOSE,
)
_WORD = re.compile(f"(?:{PIECE.pattern})+", re.VERBOSE)
_REDIRECTION = re.compile(r"(?:\d?|&)(?:>>|>\||>&|<&|<<<|<<|>|<)[ \t]*")
_OPERATOR = re.compile(r"[;&|]+|[()\n]")

Boundary = Literal["(", ")", "\n"]


class Command(NamedTuple):
    words: list[str]
    redirections: list[str]


def commands_in(text: str) -> Iterator[Command | Boundary]:
    """Yield the commands, with the parentheses and line ends between them.  Raises BadInput."""
    text = re.sub(r"\r\n?", "\n", text.translate(_PLAIN_CHARACTERS))
    text = re.sub(r"[^\S\t\n]", " ", text) + "\n"
    command = Command([], [])
    at = _after_line_start(text, 0)
    while at < len(text):
        word = _WORD.match(text, at)
        redirection = _REDIRECTION.match(text, at)
        if gap := _GAP.match(text, at):
            at = gap.end()
        elif redirection and not (word and text[at] == "<"):  # "<path>" is a placeholder
            end = (_WORD.match(text, redirection.end()) or redirection).end()
            command.redirections.append(text[at:end])
            at = end
        elif word:
            command.words.append(word[0])
            at = word.end()
        elif operator := _OPERATOR.match(text, at):
            if command.words or command.redirections:
                yield command
            command, at = Command([], []), operator.end()
            if operator[0] in ("(", ")"):
                yield "(" if operator[0] == "(" else ")"
            elif operator[0] == "\n":
                yield "\n"
                at = _after_line_start(text, at)
        else:
            rest = text[at:].partition("\n")[0]
            problem = "no closing quotation" if text[at] in "'\"" else "a stray character"
            raise BadInput(SOURCE, "", f"the line cannot be split into words: {problem} at {rest!r:.40}")


def _after_line_start(text: str, at: int) -> int:
    decoration = _LINE_START.match(text, at)
    return decoration.end() if decoration else at
