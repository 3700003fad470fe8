"""The HTTP client for the control API that each node serves under the node contract.

`ContractControl` uses one client for all nodes of a run.  `ask` sends an operation of the workload, and returns an
`Answer` with one of three outcomes:

    ok     the node has carried out the operation
    fail   it has certainly not, for example because it refused the connection
    info   the outcome is unknown, for example after a timeout

Checkers assume that a failed operation has no effect, so every doubtful case must be "info".
docs/reference/node-contract.md lists the routes, and says when a failure is certain.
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
CONNECT_TIMEOUT_S = 0.5
"""The timeout for connecting.  It is short, so that a request to a killed container fails for certain.

The address of such a container does not answer at all, and the timeout of the whole operation would give "info".
"""
CONNECTIONS_PER_NODE_MAX = 64
DEFINITE_FAILURES = (400, 401, 404, 405, 408, 409, 413, 415, 501, 503)
"""The HTTP statuses by which a node says that it has not carried out the operation."""


class ControlClient:
    """Sends requests to the nodes of one run.  Create it inside the running event loop, and `close` it at the end.

    In each method, `node` is the address ("host:port") of a node's control API, and `token` is its bearer token.
    """

    def __init__(self) -> None:
        self._session = aiohttp.ClientSession(
            connector=aiohttp.TCPConnector(limit=0, limit_per_host=CONNECTIONS_PER_NODE_MAX),
            timeout=aiohttp.ClientTimeout(total=TIMEOUT_S),
            trust_env=False,
            auto_decompress=False,  # a small response could decompress to a huge one
            headers={"Accept-Encoding": "identity"},
        )

    async def close(self) -> None:
        """Close every connection."""
        await self._session.close()

    async def ask(self, node: str, token: str, ask: Op) -> Answer:
        """Send the operation `ask` to the node, and return the answer.  A network error is an answer, too.

        Raises RunBroken if this machine has run out of a resource, such as file descriptors.
        """
        method, path, query, body = build_request(ask)
        try:
            status, reply = await self.exchange(method, f"http://{node}{path}", token, query, body)
            with prefix_errors_with(f"{method} {path}"):
                return parse_response(ask, status, reply)
        except ContractBroken as error:
            return Answer("info", error=str(error), breaks_contract=True)
        except aiohttp.ClientConnectorError as error:
            shortage = shortage_behind(error.os_error)
            if shortage is not None:  # this machine failed, not the node
                raise RunBroken(shortage) from None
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
            status, reply = await self.exchange(method, f"http://{node}{path}", token, query, None, timeout_s)
        except (aiohttp.ClientError, TimeoutError, OSError) as error:
            raise NoAnswer(f"{node}{path}: {type(error).__name__} {error}".strip()) from None
        if status != 200:
            raise NoAnswer(f"{node}{path}: status {status}")
        return reply

    async def set_clock(self, node: str, token: str, offset_ns: int, timeout_s: float) -> int:
        """Set the offset of a node's wall clock.  Return the time that it now shows (Unix ns).  Raises NoAnswer."""
        body = msgspec.json.encode({"offset_ns": offset_ns})
        try:
            status, reply = await self.exchange("POST", f"http://{node}/clock", token, {}, body, timeout_s)
            if status == 200 and reply["offset_ns"] == offset_ns:
                return int(reply["wall"])
        except (aiohttp.ClientError, TimeoutError, OSError, KeyError, TypeError, ValueError) as error:
            raise NoAnswer(f"{node}/clock: {type(error).__name__} {error}".strip()) from None
        raise NoAnswer(f"{node}/clock: status {status}, {reprlib.repr(reply)}")

    async def set_strategy(self, node: str, token: str, fault: str, strategy: str | None, timeout_s: float) -> int:
        """Make a Byzantine node follow `strategy` for the fault with the id `fault`, or stop with None.

        Return how often the node has lied for this fault, which is 0 when the strategy begins.  Raises NoAnswer.
        """
        body = msgspec.json.encode({"fault": fault, "strategy": strategy})
        try:
            status, reply = await self.exchange("POST", f"http://{node}/byzantine", token, {}, body, timeout_s)
            if status == 200:
                return int(reply["lies"])
        except (aiohttp.ClientError, TimeoutError, OSError, KeyError, TypeError, ValueError) as error:
            raise NoAnswer(f"{node}/byzantine: {type(error).__name__} {error}".strip()) from None
        raise NoAnswer(f"{node}/byzantine: status {status}, {reprlib.repr(reply)}")

    async def exchange(
        self,
        method: str,
        url: str,
        token: str,
        query: dict[str, str],
        body: bytes | None,
        timeout_s: float = TIMEOUT_S,
    ) -> tuple[int, Any]:
        """Send a request, and return the status and the decoded JSON of the response.

        If the body is not valid JSON, a response with status 200 raises ContractBroken, and any other gives None.  If
        no response comes, aiohttp.ClientError or TimeoutError is raised.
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


def parse_response(op: Op, status: int, reply: Any) -> Answer:
    """Convert the status and the JSON of a response into the Answer to `op`.  Raises ContractBroken."""
    if status == 200:
        return parse_answer(op, reply)
    if status == 404 and op.action == "certificate":
        return Answer("ok")  # a valid answer: the node has no such certificate
    error = reply.get("error") if isinstance(reply, dict) else None
    outcome = "fail" if status in DEFINITE_FAILURES else "info"
    return Answer(outcome, error=clip(str(error or f"status {status}"), 500))


def build_request(op: Op) -> tuple[str, str, dict[str, str], bytes | None]:
    """Return the HTTP method, path, query and body that send `op` to a node."""
    if op.action == signer.ACTION:
        return "POST", "/lie", {}, msgspec.json.encode(op.value)
    if is_custom(op):
        fields = {name: getattr(op, name) for name in ("client", "object", "type", "action", "value")}
        return "POST", "/invoke", {}, msgspec.json.encode(fields)
    if op.action in ("digest", "status", "members"):
        return "GET", f"/{op.action}", {}, None
    if op.action == decisions.ACTION:
        return "GET", "/decisions", {}, None
    if op.action == "certificate":
        return "GET", f"/certificates/{quote(str(op.value), safe='')}", {}, None
    if op.action == "read":
        query = {"type": op.type, "level": "quorum"} if op.level == "quorum" else {"type": op.type}
        return "GET", f"/objects/{quote(op.object, safe='')}", query, None
    operations = [
        {"object": write.object, "type": write.type, "action": write.action, "value": write.value}
        for write in (op, *op.also)
    ]
    body: dict[str, Any] = {"operations": operations}
    if op.level == "stable":
        body["level"] = op.level
    return "POST", "/operations", {}, msgspec.json.encode(body)
