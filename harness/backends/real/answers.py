"""Checks the answers of nodes against docs/reference/node-contract.md: their size, their depth and their fields.

A node under test may answer anything, even without end.  Each error quotes the rule of the contract that was broken.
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
_TYPE_NAMES = {
    "array": "a list",
    "bool": "a boolean",
    "float": "a fraction",
    "int": "an integer",
    "object": "an object",
    "str": "a text",
}
Count = Annotated[int, Meta(ge=0, le=(1 << 63) - 1)]
_Text = Annotated[str, Meta(max_length=1000)]
_Members = Annotated[list[_Text], Meta(max_length=10_000)]
_NODE_QUERIES = ("digest", "status", "certificate", "members", decisions.ACTION)
_STATUS_FIELDS = {"state": _Text, **dict.fromkeys(("accepted", "pending", "active", "rounds"), Integer | None)}


class NoAnswer(Exception):
    """A node did not answer, or not as the contract says.  The message is one line."""


class ContractBroken(NoAnswer):
    """A node's answer breaks the contract.  The message says how."""


@contextmanager
def prefix_errors_with(route: str) -> Iterator[None]:
    """Put `route` in front of the message of a ContractBroken that the block raises."""
    try:
        yield
    except ContractBroken as error:
        raise ContractBroken(f"{route}: {error}") from None


async def read_answer(response: ClientResponse) -> Any:
    """Return the JSON that a node sends.  Raises ContractBroken, also as soon as the answer is too long."""
    raw = bytearray()
    async for chunk in response.content.iter_any():
        raw += chunk
        if len(raw) > ANSWER_BYTES_MAX:
            raise ContractBroken(f"the answer goes on, and the contract says: at most {ANSWER_BYTES_MAX} bytes")
    return decode(raw)


def decode(raw: bytes | bytearray) -> Any:
    """Return the JSON in `raw`.  Raises ContractBroken."""
    try:
        told = decode_json(raw)
        # An answer with few brackets cannot be deep.  Most answers are one long list, so this saves time.
        if raw.count(b"[") + raw.count(b"{") > ANSWER_DEPTH_MAX and _is_too_deep(told):
            raise RecursionError
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise ContractBroken(f"{error}, and the contract says: an answer is JSON") from None
    except RecursionError:
        said = f"the answer is nested deeper, and the contract says: at most {ANSWER_DEPTH_MAX} levels"
        raise ContractBroken(said) from None
    return told


def _is_too_deep(told: Any) -> bool:
    level = [told]
    for _ in range(ANSWER_DEPTH_MAX):
        inner = [one.values() if isinstance(one, dict) else one for one in level if isinstance(one, dict | list)]
        level = [one for values in inner for one in values]
    return any(isinstance(one, dict | list) for one in level)


def is_custom(op: Op) -> bool:
    """Whether the operation is one of a user's workload or fault, and so goes to POST /invoke."""
    return op.type not in WORKLOADS if op.type else op.action not in _NODE_QUERIES


def parse_answer(ask: Op, told: Any) -> Answer:
    """Return the Answer for a response with status 200 and the JSON `told`.  Raises ContractBroken."""
    if not isinstance(told, dict):
        raise ContractBroken("the answer is no object, and the contract says: it is one")
    if ask.action == signer.ACTION:
        return Answer("ok", value=_field(told, "sent", Count, '"sent" is the number of messages with the lie'))
    if is_custom(ask):
        return Answer("ok", value=told.get("value"))
    if ask.action == "digest":
        rule = '"root" and "digest" are any text'
        return Answer("ok", value={name: _field(told, name, str, rule) for name in ("root", "digest")})
    if ask.action == "members":
        return Answer("ok", value=sorted(_field(told, "members", _Members, '"members" is a list of agent ids')))
    if ask.action == decisions.ACTION:
        if "problem" in told:  # the process of a class says so what is wrong with the class's method
            return Answer("ok", value=decisions.problem(str(told["problem"])))
        return Answer("ok", value=decisions.from_pairs(told.get("decisions")))
    if ask.action == "status":
        rule = '"state" is a text, what is counted an integer'
        found = {name: _field(told, name, shape, rule) for name, shape in _STATUS_FIELDS.items()}
        return Answer("ok", value={name: value for name, value in found.items() if value is not None})
    if ask.action == "certificate":
        parts = ("statement", "votes")  # a checker judges their content
        if not told.keys() >= {*parts}:
            raise ContractBroken('a part is missing, and the contract says: a certificate has "statement" and "votes"')
        return Answer("ok", certificate={name: told[name] for name in parts})
    if ask.action == "read":
        read = WORKLOADS[ask.type].read
        value = _field(told, "value", read.shape, read.rule)
        visible = _field(told, "visible", list[str] | None, '"visible" is a list of ids')
        return Answer("ok", value=value, visible=visible)
    return Answer(
        "ok",
        value=_field(told, "resolved", list[Any] | None, '"resolved" is a list, of each operation what it came to'),
        commit=_field(told, "commit", str | None, '"commit" is an id'),
        certificate=_field(told, "certificate", dict[str, Any] | None, '"certificate" is an object'),
    )


def _field(told: dict[str, Any], name: str, shape: Any, rule: str) -> Any:
    """Return `told[name]` as the type `shape`.  `rule` is what the contract says about this field.

    A field that may be null may also be missing.
    """
    try:
        return msgspec.convert(told.get(name), shape)
    except msgspec.ValidationError as error:
        place, problem = split_place(str(error))
        got = problem.partition("got `")[2].rstrip("`")
        said = f"is {_TYPE_NAMES.get(got, got)}" if got else f"is wrong ({problem})"
        if name not in told:
            said = "is missing"
        raise ContractBroken(f'"{name}{place}" {said}, and the contract says: {rule}') from None
