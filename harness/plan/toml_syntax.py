"""Words the errors of `tomllib`: the line and the table first, and what to write where the parser does not say it."""

from __future__ import annotations

import re
import unicodedata

from harness.support.errors import BadInput
from harness.support.toml_file import TomlFile, position_of

_POSITION = re.compile(r" \(at (?:line (\d+), column (\d+)|end of document)\)$")
_ADVICE = {
    "Invalid value": "a string needs straight quotes, and true and false are in lower case",
    "Cannot overwrite a value": "a table can have each key only once",
    "Cannot declare": "a table can have only one header, and an array of tables has [[double brackets]]",
    "Unescaped '\\'": "write a backslash twice, or put the string in 'single quotes'",
    "Illegal character '\\n'": "a string lacks its closing quote",
    "Unclosed array": "a comma or the closing bracket is missing",
}
"""By the beginning of the parser's message."""


def syntax_error(source: str, text: bytes, error: Exception) -> BadInput:
    """Return the error for a `text` that the parser has refused with `error`."""
    found = _POSITION.search(message := str(error))
    if found is None:
        return BadInput(source, "", f"is not TOML: {message}")
    problem = message[0].lower() + message[1 : found.start()]
    lines = text.split(b"\n")[: int(found[1])] if found[1] else [text]
    statement = TomlFile(source, b"\n".join(lines)).outline().last
    if not found[1]:
        return BadInput(source, position_of(statement), f"is not TOML: {problem} at the end of the file")
    if statement.line == len(lines):
        problem += f" at column {found[2]}"
    else:  # the mistake is often a bracket or a quote that was left open above
        problem += f" at column {found[2]}, in the value that begins on line {statement.line}"
        statement.line = len(lines)
    advice = "".join(f"; {advice}" for start, advice in _ADVICE.items() if message.startswith(start))
    advice = _odd_character(lines[-1], int(found[2])) or advice
    return BadInput(source, position_of(statement), f"is not TOML: {problem}{advice}")


def _odd_character(line: bytes, column: int) -> str:
    """Return the end of the message if the parser has stopped at a character that is hard to tell in an editor."""
    character = line.removesuffix(b"\r").decode()[column - 1 : column]
    if character == "\r":
        return "; lines must end with LF or CRLF, and not with CR"
    if character.isascii():
        return ""
    return f"; it has U+{ord(character):04X} {unicodedata.name(character, '')}"
