"""Parses the responses of a node's control API, and validates their size, depth and fields.

The *node contract* (docs/reference/node-contract.md) says what each response must contain.  A node under test may send
anything, even a response that never ends, so nothing is trusted.  `control_client` calls `read_answer` to read the
body, and then `parse_answer` to turn it into an `Answer`.

A violation raises `ContractBroken`, whose message quotes the rule:

    "commit" is an integer, and the contract says: "commit" is an id
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Annotated, Any

import msgspec
from aiohttp import ClientResponse
from msgspec import Meta

from checkers.surrogates import decode_json
from faults.kinds import signer
from harness.backends.backend import Answer, Op
from harness.plan.reading import split_place
from harness.plan.workloads import WORKLOADS
from harness.plan.workloads.workload import Integer
from harness.subjects import decisions

ANSWER_BYTES_MAX = 16 * 1024 * 1024
ANSWER_DEPTH_MAX = 32
"""The maximum nesting of lists and objects in a response."""
_TYPE_NAMES = {
    "array": "a list",
    "bool": "a boolean",
    "float": "a fraction",
    "int": "an integer",
    "object": "an object",
    "str": "a text",
}
"""How our error messages name the types that msgspec reports."""
Count = Annotated[int, Meta(ge=0, le=(1 << 63) - 1)]
_Text = Annotated[str, Meta(max_length=1000)]
_Members = Annotated[list[_Text], Meta(max_length=10_000)]
_NODE_QUERIES = ("digest", "status", "certificate", "members", decisions.ACTION)
"""The built-in actions that ask about the node itself, and not about one of its objects."""
_STATUS_FIELDS = {"state": _Text, **dict.fromkeys(("accepted", "pending", "active", "rounds"), Integer | None)}


class NoAnswer(Exception):
    """A node did not respond, or its response cannot be used.  The message is one line."""


class ContractBroken(NoAnswer):
    """A node's answer breaks the contract.  The message says how."""


@contextmanager
def prefix_errors_with(route: str) -> Iterator[None]:
    """Put `route`, such as "GET /status", in front of the message of a ContractBroken that the block raises."""
    try:
        yield
    except ContractBroken as error:
        raise ContractBroken(f"{route}: {error}") from None


async def read_answer(response: ClientResponse) -> Any:
    """Read and decode the JSON body of a response.  Raises ContractBroken, at once if the body gets too long."""
    raw = bytearray()
    async for chunk in response.content.iter_any():
        raw += chunk
        if len(raw) > ANSWER_BYTES_MAX:
            raise ContractBroken(f"the answer goes on, and the contract says: at most {ANSWER_BYTES_MAX} bytes")
    return decode(raw)


def decode(raw: bytes | bytearray) -> Any:
    """Decode the JSON in `raw`.  Raises ContractBroken if it is malformed or nested too deeply."""
    try:
        body = decode_json(raw)
        # An answer with few brackets cannot be deep.  Most answers are one long list, so this saves time.
        if raw.count(b"[") + raw.count(b"{") > ANSWER_DEPTH_MAX and _is_too_deep(body):
            raise RecursionError
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise ContractBroken(f"{error}, and the contract says: an answer is JSON") from None
    except RecursionError:
        message = f"the answer is nested deeper, and the contract says: at most {ANSWER_DEPTH_MAX} levels"
        raise ContractBroken(message) from None
    return body


def _is_too_deep(body: Any) -> bool:
    """Return whether lists and objects are nested more than ANSWER_DEPTH_MAX levels deep."""
    level = [body]
    for _ in range(ANSWER_DEPTH_MAX):
        containers = [value for value in level if isinstance(value, dict | list)]
        level = []
        for container in containers:
            level.extend(container.values() if isinstance(container, dict) else container)
    return any(isinstance(value, dict | list) for value in level)


def is_custom(op: Op) -> bool:
    """Return whether a user's own workload or fault defines the operation.  Such operations go to POST /invoke."""
    return op.type not in WORKLOADS if op.type else op.action not in _NODE_QUERIES


def parse_answer(op: Op, body: Any) -> Answer:
    """Convert the JSON body of a response with status 200 into the Answer to `op`.  Raises ContractBroken."""
    if not isinstance(body, dict):
        raise ContractBroken("the answer is no object, and the contract says: it is one")
    if op.action == signer.ACTION:
        return Answer("ok", value=_read_field(body, "sent", Count, '"sent" is the number of messages with the lie'))
    if is_custom(op):
        return Answer("ok", value=body.get("value"))
    if op.action == "digest":
        rule = '"root" and "digest" are any text'
        return Answer("ok", value={name: _read_field(body, name, str, rule) for name in ("root", "digest")})
    if op.action == "members":
        return Answer("ok", value=sorted(_read_field(body, "members", _Members, '"members" is a list of agent ids')))
    if op.action == decisions.ACTION:
        if "problem" in body:  # the subject is a Python class, and its method for decisions has failed
            return Answer("ok", value=decisions.problem(str(body["problem"])))
        return Answer("ok", value=decisions.from_pairs(body.get("decisions")))
    if op.action == "status":
        rule = '"state" is a text, what is counted an integer'
        found = {name: _read_field(body, name, shape, rule) for name, shape in _STATUS_FIELDS.items()}
        return Answer("ok", value={name: value for name, value in found.items() if value is not None})
    if op.action == "certificate":
        parts = ("statement", "votes")  # a checker judges their content
        if not body.keys() >= {*parts}:
            raise ContractBroken('a part is missing, and the contract says: a certificate has "statement" and "votes"')
        return Answer("ok", certificate={name: body[name] for name in parts})
    if op.action == "read":
        read = WORKLOADS[op.type].read
        value = _read_field(body, "value", read.shape, read.rule)
        visible = _read_field(body, "visible", list[str] | None, '"visible" is a list of ids')
        return Answer("ok", value=value, visible=visible)
    # All other operations are writes.
    return Answer(
        "ok",
        value=_read_field(
            body, "resolved", list[Any] | None, '"resolved" is a list, of each operation what it came to'
        ),
        commit=_read_field(body, "commit", str | None, '"commit" is an id'),
        certificate=_read_field(body, "certificate", dict[str, Any] | None, '"certificate" is an object'),
    )


def _read_field(body: dict[str, Any], name: str, shape: Any, rule: str) -> Any:
    """Return `body[name]` as the type `shape`, or raise a ContractBroken that quotes `rule`.

    A field that may be null may also be missing.
    """
    try:
        return msgspec.convert(body.get(name), shape)
    except msgspec.ValidationError as error:
        place, problem = split_place(str(error))
        got = problem.partition("got `")[2].rstrip("`")
        complaint = f"is {_TYPE_NAMES.get(got, got)}" if got else f"is wrong ({problem})"
        if name not in body:
            complaint = "is missing"
        raise ContractBroken(f'"{name}{place}" {complaint}, and the contract says: {rule}') from None
