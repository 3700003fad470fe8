"""Puts the data of a TCP segment or a UDP datagram into a few words.

Each segment is read by itself, so one from the middle of a message is plain text, or has only its size.  So have binary
protocols and TLS.
"""

from __future__ import annotations

import re

from harness.backends.simulator.messages import LABEL_END, LABEL_MAX, text_label

READ_MAX, WORDS_MAX = 4096, 24
_HTTP = re.compile(rb"([A-Z]{3,8} [!-~]+) HTTP/1\.[01]\r\n|HTTP/1\.[01] (\d{3}[ -~]*)\r\n")
_CHUNK = re.compile(rb"[0-9a-fA-F]{1,8}\r\n")
_RESP_HEAD = re.compile(rb"([*$])(-?\d{1,9})\r\n|([-+:][ -~]*)\r\n")
_FRAMED_JSON = re.compile(rb"(?s).{1,12}?(\[?\{\s*\"[ -~]{1,80}\"\s*:.*)")
"""Many protocols put a length or a type before their JSON."""
_SIZE = re.compile(r"\d+ bytes")


def payload_label(payload: bytes) -> str:
    """Return the beginning of plain HTTP, Redis, JSON or other text, and else the size."""
    begin = payload[:READ_MAX]
    if start_line := _HTTP.match(begin):
        return _http(start_line, payload)
    if begin.startswith(b"*") and (words := _resp(begin)):
        return _beginning(" ".join(words))
    return _text(payload)


def is_size(label: str) -> bool:
    """Whether a `payload_label` says nothing about the content."""
    return _SIZE.fullmatch(label) is not None


def _text(data: bytes) -> str:
    label = text_label(data)
    if is_size(label) and (framed := _FRAMED_JSON.match(data[:READ_MAX])):
        json = text_label(data[framed.start(1) :])
        return label if is_size(json) else json
    return label


def _http(start_line: re.Match[bytes], payload: bytes) -> str:
    """Headers are left out.  They are alike in all messages, and may have passwords."""
    words = _beginning((start_line[1] or b"HTTP " + start_line[2]).decode())
    headers, _, body = payload.partition(b"\r\n\r\n")
    if b"chunked" in headers.lower() and (chunk := _CHUNK.match(body)):
        body = body[chunk.end() :].removesuffix(b"0\r\n\r\n")
    if not body:
        return words
    text = _text(body)
    return f"{words}, {text}" if is_size(text) else f"{words} {text}"


def _resp(data: bytes) -> list[str]:
    """Return the words of the commands, with ";" between two commands."""
    words: list[str] = []
    at = 0
    while len(words) < WORDS_MAX and (head := _RESP_HEAD.match(data, at)):
        at = head.end()
        if head[3]:
            words.append(head[3].decode())
        elif head[1] == b"*" and words:
            words[-1] += ";"
        elif head[1] == b"$" and (length := int(head[2])) >= 0:
            word = text_label(data[at : at + length]) if length else '""'
            words.append(f"({length} bytes)" if is_size(word) else word)
            at += length + 2
    return [*words, "…"] if words and at < len(data) else words


def _beginning(text: str) -> str:
    return text if len(text) <= LABEL_MAX + LABEL_END else text[: LABEL_MAX + LABEL_END] + "…"
