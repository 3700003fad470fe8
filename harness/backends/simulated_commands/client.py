"""The client of a command in virtual time.  It runs as an adapter, and only carries requests to the control API."""

from __future__ import annotations

from http.client import HTTPConnection
from typing import Any

from harness.subjects.adapter.adapter import Host

CONTROL_PORT = 7001
TOKEN = "simulated"
"""No other program can reach a simulated node."""
ANSWER_BYTES_MAX = 16 * 1024 * 1024
TIMEOUT_S = 20.0


class Client:
    def __init__(self, node: Host) -> None:
        self._http = HTTPConnection(node.ip, CONTROL_PORT, timeout=TIMEOUT_S)
        self._http.connect()

    def request(self, method: str, target: str, body: str | None) -> list[Any]:
        """Return the status and the body.  The body has one byte more than the contract allows, if it is longer."""
        headers = {"Authorization": f"Bearer {TOKEN}", "Content-Type": "application/json"}
        self._http.request(method, target, None if body is None else body.encode(), headers)
        response = self._http.getresponse()
        return [response.status, response.read(ANSWER_BYTES_MAX + 1).decode(errors="replace")]

    def ready(self) -> bool:
        status, _ = self.request("GET", "/status", None)
        return bool(status == 200)

    def leave(self) -> None:
        self.request("POST", "/leave", None)

    def close(self) -> None:
        self._http.close()
