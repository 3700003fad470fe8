"""The whole examples of the guides for compose projects and Byzantine protocols run beside stand-ins for the system."""

import json
import threading
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from types import SimpleNamespace

import pytest

from harness.cli.parser import main
from knhk import Refused
from tests.docs.test_examples import blocks

MY_CHAIN = """
import asyncio, json
from hashlib import sha256
from types import SimpleNamespace
from uuid import uuid4

def hash_of(part):
    return sha256(json.dumps(part, sort_keys=True).encode()).hexdigest()

def signature_of(part, key):
    return hash_of({**part, "signature": key})

class Replica(asyncio.DatagramProtocol):
    # n0 orders all requests.  That tolerates no fault, but it is enough to try the hooks.
    def __init__(self, name, ip, peers, data):
        self.key, self.ips, self.file = name, {name: ip, **peers}, data / "blocks"
        self.committed, self.values, self.waiting = [], {}, {}

    async def start(self):
        self.file.touch()
        for line in self.file.read_text().splitlines():
            self.apply(json.loads(line))
        loop = asyncio.get_running_loop()
        self.socket, _ = await loop.create_datagram_endpoint(lambda: self, (self.ips[self.key], 7000))

    def send(self, peer, **fields):
        message = {**fields, "signer": self.key}
        message["signature"] = signature_of(message, self.key)
        self.socket.sendto(json.dumps(message).encode(), (self.ips[peer], 7000))

    async def submit(self, command):
        request = uuid4().hex
        self.waiting[request] = asyncio.Future()
        self.send("n0", kind="request", id=request, command=command)
        return await self.waiting[request]

    def apply(self, block):
        self.committed.append(SimpleNamespace(height=block["height"], hash=hash_of(block)))
        action, key, *value = block["command"]
        if action == "write":
            self.values[key] = value[0]
        return self.values.get(key)

    def datagram_received(self, frame, address):
        message = json.loads(frame)
        if message["signature"] != signature_of(message, message["signer"]):
            return
        if message["kind"] == "request":
            parent = self.committed[-1].hash if self.committed else ""
            block = {"parent": parent, "height": len(self.committed), "command": message["command"]}
            with self.file.open("a") as file:
                print(json.dumps(block), file=file)
            self.send(message["signer"], kind="block", id=message["id"], block=block, result=self.apply(block))
        elif message["id"] in self.waiting:
            if self.key != "n0":
                self.apply(message["block"])
            self.waiting.pop(message["id"]).set_result(message["result"])
"""


class Api(BaseHTTPRequestHandler):
    """Does each job at once.  A job whose id is a number gets that number as its status."""

    def do_POST(self) -> None:
        job = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        if job["id"].isdigit():
            self.answer(int(job["id"]), {})
        else:
            self.server.jobs.append(job)
            self.answer(202, {})

    def do_GET(self) -> None:
        self.answer(200, [job for job in self.server.jobs if self.path == f"/results?queue={job['queue']}"])

    def answer(self, status: int, body: object) -> None:
        self.send_response(status)
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())


@pytest.fixture
def client():
    with HTTPServer(("127.0.0.1", 0), Api) as server:
        server.jobs = []
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        names = {}
        exec(blocks("guides/compose.md", "python")[0], names)
        names["HTTPConnection"] = lambda ip, _port: HTTPConnection(ip, server.server_port)
        try:
            yield names["Client"](SimpleNamespace(ip="127.0.0.1"))
        finally:
            server.shutdown()


def test_the_client_of_a_compose_project_keeps_duplicates_and_tells_refusals_from_errors(client):
    for queue, job in [("a", "job-1"), ("b", "job-2"), ("a", "job-1")]:
        client.submit(queue, job)
    with pytest.raises(Refused):
        client.submit("a", "400")
    with pytest.raises(RuntimeError):
        client.submit("a", "503")
    assert client.effects("a") == ["job-1", "job-1"]


def test_the_adapter_of_a_byzantine_protocol(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("harness.diagnose.check_subject.adapter.LOAD_S", 1.3)
    Path("my_chain.py").write_text(MY_CHAIN)
    Path("adapter.py").write_text(blocks("guides/byzantine.md", "python")[0])
    Path("subject.toml").write_text(blocks("guides/byzantine.md", "toml")[0])
    assert main(["check-subject", "subject.toml"]) == 0
    assert "ok      hooks" in capsys.readouterr().out
