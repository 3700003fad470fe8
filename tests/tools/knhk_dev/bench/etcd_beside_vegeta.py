"""An adapter for one etcd.  With the first write, Vegeta begins to send the same request to the same server."""

from __future__ import annotations

import json
import subprocess
from base64 import b64encode
from http.client import HTTPConnection
from threading import Lock
from typing import Any

PORT = 2379
_first_write = Lock()
"""The first write takes this lock, and keeps it."""


def command(node: Any) -> str:
    url = f"http://{node.ip}:{PORT}"
    return f"etcd --data-dir etcd --listen-client-urls {url} --advertise-client-urls {url}"


def _encoded(value: object) -> str:
    return b64encode(json.dumps(value).encode()).decode()


def _start_vegeta(ip: str, arguments: list[str]) -> None:
    body = json.dumps({"key": _encoded("vegeta"), "value": _encoded(1)})
    target = {"method": "POST", "url": f"http://{ip}:{PORT}/v3/kv/put", "body": b64encode(body.encode()).decode()}
    vegeta = subprocess.Popen([*arguments, "-format=json"], stdin=subprocess.PIPE)
    assert vegeta.stdin is not None
    with vegeta.stdin as targets:
        targets.write(json.dumps(target).encode() + b"\n")


class Client:
    def __init__(self, node: Any) -> None:
        self._node = node
        self._http = HTTPConnection(node.ip, PORT, timeout=5)

    def _post(self, route: str, **body: str) -> None:
        self._http.request("POST", f"/v3/kv/{route}", json.dumps(body))
        answer = json.load(self._http.getresponse())
        if "message" in answer:
            raise RuntimeError(answer["message"])

    def read(self, key: str) -> None:
        self._post("range", key=_encoded(key))

    def write(self, key: str, value: int) -> None:
        self._post("put", key=_encoded(key), value=_encoded(value))
        if _first_write.acquire(blocking=False):
            _start_vegeta(self._node.ip, self._node.options["vegeta"])
