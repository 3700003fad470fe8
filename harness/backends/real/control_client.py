"""The client of the nodes' control API.  It sends requests over HTTP, and turns the responses into answers.

An answer is "fail" only if the operation was certainly not carried out.
docs/reference/node-contract.md says when this is
certain.
"""

from __future__ import annotations

import reprlib
from typing import Any
from urllib.parse import quote

import aiohttp
import msgspec

from checkers import client_errors
from checkers.words import clip
from faults.kinds import signer
from harness.backends.backend import Answer, Op
from harness.backends.real.answers import (
    ContractBroken,
    NoAnswer,
    is_custom,
    parse_answer,
    prefix_errors_with,
    read_answer,
)
from harness.backends.real.shortage import shortage_behind
from harness.subjects import decisions
from harness.support.errors import RunBroken

TIMEOUT_S = 20.0
# Shorter than the time-out of an operation: the address of a killed container answers nothing at all, and a request
# that found no connection was certainly not carried out.
CONNECT_TIMEOUT_S = 0.5
CONNECTIONS_PER_NODE_MAX = 64
DEFINITE_FAILURES = (400, 401, 404, 405, 408, 409, 413, 415, 501, 503)


class ControlClient:
    """Sends requests to every node of one run.  Make it inside the running event loop, and `close` it."""

    def __init__(self) -> None:
        self._session = aiohttp.ClientSession(
            connector=aiohttp.TCPConnector(limit=0, limit_per_host=CONNECTIONS_PER_NODE_MAX),
            timeout=aiohttp.ClientTimeout(total=TIMEOUT_S),
            trust_env=False,
            auto_decompress=False,  # a short answer could unpack to a long one
            headers={"Accept-Encoding": "identity"},
        )

    async def close(self) -> None:
        """Close every connection."""
        await self._session.close()

    async def ask(self, node: str, token: str, ask: Op) -> Answer:
        """Send a request to the node whose control API is at `node` ("host:port"), and return the answer.

        Raises RunBroken if this machine has run out of something that a request needs.
        """
        method, path, query, body = build_request(ask)
        try:
            status, told = await self.exchange(method, f"http://{node}{path}", token, query, body)
            with prefix_errors_with(f"{method} {path}"):
                return parse_response(ask, status, told)
        except ContractBroken as error:
            return Answer("info", error=str(error), breaks_contract=True)
        except aiohttp.ClientConnectorError as error:
            lacking = shortage_behind(error.os_error)
            if lacking is not None:  # this machine failed, not the node
                raise RunBroken(lacking) from None
            return Answer("fail", error="connection refused")
        except aiohttp.ConnectionTimeoutError:
            return Answer("fail", error=client_errors.NO_CONNECTION)
        except (aiohttp.ClientError, TimeoutError, OSError) as error:
            return Answer("info", error=f"{client_errors.NO_ANSWER}: {type(error).__name__}")

    async def get(self, node: str, token: str, path: str, timeout_s: float, **query: str) -> Any:
        """Return the JSON that GET `path` gives.  Raises NoAnswer, also for any status but 200."""
        return await self._fetch("GET", node, token, path, timeout_s, query)

    async def post(self, node: str, token: str, path: str, timeout_s: float) -> None:
        """Send POST `path` without a body.  Raises NoAnswer, also for any status but 200."""
        await self._fetch("POST", node, token, path, timeout_s, {})

    async def _fetch(
        self, method: str, node: str, token: str, path: str, timeout_s: float, query: dict[str, str]
    ) -> Any:
        try:
            status, told = await self.exchange(method, f"http://{node}{path}", token, query, None, timeout_s)
        except (aiohttp.ClientError, TimeoutError, OSError) as error:
            raise NoAnswer(f"{node}{path}: {type(error).__name__} {error}".strip()) from None
        if status != 200:
            raise NoAnswer(f"{node}{path}: status {status}")
        return told

    async def set_clock(self, node: str, token: str, offset_ns: int, timeout_s: float) -> int:
        """Set how much a node's wall clock is off.  Return what the clock shows now (Unix ns).  Raises NoAnswer."""
        body = msgspec.json.encode({"offset_ns": offset_ns})
        try:
            status, told = await self.exchange("POST", f"http://{node}/clock", token, {}, body, timeout_s)
            if status == 200 and told["offset_ns"] == offset_ns:
                return int(told["wall"])
        except (aiohttp.ClientError, TimeoutError, OSError, KeyError, TypeError, ValueError) as error:
            raise NoAnswer(f"{node}/clock: {type(error).__name__} {error}".strip()) from None
        raise NoAnswer(f"{node}/clock: status {status}, {reprlib.repr(told)}")

    async def set_strategy(self, node: str, token: str, fault: str, strategy: str | None, timeout_s: float) -> int:
        """Make a Byzantine node follow a strategy for `fault`; None ends this.

        Return how often it has lied for `fault`; 0 when the strategy begins.  Raises NoAnswer.
        """
        body = msgspec.json.encode({"fault": fault, "strategy": strategy})
        try:
            status, told = await self.exchange("POST", f"http://{node}/byzantine", token, {}, body, timeout_s)
            if status == 200:
                return int(told["lies"])
        except (aiohttp.ClientError, TimeoutError, OSError, KeyError, TypeError, ValueError) as error:
            raise NoAnswer(f"{node}/byzantine: {type(error).__name__} {error}".strip()) from None
        raise NoAnswer(f"{node}/byzantine: status {status}, {reprlib.repr(told)}")

    async def exchange(
        self,
        method: str,
        url: str,
        token: str,
        query: dict[str, str],
        body: bytes | None,
        timeout_s: float = TIMEOUT_S,
    ) -> tuple[int, Any]:
        """Send a request, and return the status and the JSON of the response.

        Without valid JSON, a response with status 200 raises ContractBroken; for others, the JSON is None.  Without
        a response, aiohttp.ClientError or TimeoutError is raised.
        """
        headers = {"Authorization": f"Bearer {token}"}
        if body is not None:
            headers["Content-Type"] = "application/json"
        timeout = aiohttp.ClientTimeout(total=timeout_s, sock_connect=CONNECT_TIMEOUT_S)
        async with self._session.request(
            method, url, params=query, data=body, headers=headers, timeout=timeout, allow_redirects=False
        ) as response:
            try:
                with prefix_errors_with(f"{method} {response.url.raw_path}"):
                    return response.status, await read_answer(response)
            except ContractBroken:
                if response.status == 200:
                    raise
                return response.status, None


def parse_response(ask: Op, status: int, told: Any) -> Answer:
    """Return the answer for a response with the JSON `told`.  Raises ContractBroken."""
    if status == 200:
        return parse_answer(ask, told)
    if status == 404 and ask.action == "certificate":
        return Answer("ok")  # a valid answer: the node has no such certificate
    said = told.get("error") if isinstance(told, dict) else None
    return Answer("fail" if status in DEFINITE_FAILURES else "info", error=clip(str(said or f"status {status}"), 500))


def build_request(ask: Op) -> tuple[str, str, dict[str, str], bytes | None]:
    """Return the method, the path, the query and the body."""
    if ask.action == signer.ACTION:
        return "POST", "/lie", {}, msgspec.json.encode(ask.value)
    if is_custom(ask):
        fields = {name: getattr(ask, name) for name in ("client", "object", "type", "action", "value")}
        return "POST", "/invoke", {}, msgspec.json.encode(fields)
    if ask.action in ("digest", "status", "members"):
        return "GET", f"/{ask.action}", {}, None
    if ask.action == decisions.ACTION:
        return "GET", "/decisions", {}, None
    if ask.action == "certificate":
        return "GET", f"/certificates/{quote(str(ask.value), safe='')}", {}, None
    if ask.action == "read":
        query = {"type": ask.type, "level": "quorum"} if ask.level == "quorum" else {"type": ask.type}
        return "GET", f"/objects/{quote(ask.object, safe='')}", query, None
    operations = [
        {"object": one.object, "type": one.type, "action": one.action, "value": one.value} for one in (ask, *ask.also)
    ]
    asked: dict[str, Any] = {"operations": operations}
    if ask.level == "stable":
        asked["level"] = ask.level
    return "POST", "/operations", {}, msgspec.json.encode(asked)
