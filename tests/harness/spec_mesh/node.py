"""A small mesh of the specification's kind: signed gossip over UDP, read-only without a quorum, and timed rounds.

It uses nothing of the harness.  The words after its configuration file turn on defects, or `spans` in place of its log.
"""

import json
import os
import signal
import socket
import sys
import threading
import time
import tomllib
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from nacl.exceptions import BadSignatureError
from nacl.signing import SigningKey, VerifyKey

WORDS = sys.argv[2:]
FILE = Path(sys.argv[1])
CONFIG = tomllib.loads(FILE.read_text())
KEY = SigningKey(bytes.fromhex((FILE.parent / CONFIG["key"]).read_text()))
SIGNATURE_BYTES = 64
WINDOW_S = 30 if "window" in WORDS else 0.8

lock = threading.Lock()
elements = set()
heard_at = {}


def address(text):
    host, _, port = text.rpartition(":")
    return host, int(port)


def has_quorum():
    heard = sum(time.monotonic() - at < WINDOW_S for at in list(heard_at.values()))
    return heard + ("self" not in WORDS) >= len(CONFIG["peers"]) + 1 - CONFIG["faulty"]


def send(known, *, forged=False):
    signed = KEY.sign(json.dumps({"from": CONFIG["agent"], "elements": known}).encode())
    message = bytes(SIGNATURE_BYTES) + signed.message if forged else bytes(signed)
    for peer in CONFIG["peers"]:
        with suppress(OSError):
            network.sendto(message, address(peer["address"]))


def receive():
    while True:
        with suppress(OSError, ValueError, KeyError, BadSignatureError):
            signed = network.recv(65536)
            message = json.loads(signed[SIGNATURE_BYTES:])
            if "unchecked" not in WORDS:
                VerifyKey(bytes.fromhex(message["from"])).verify(signed)
            heard_at[message["from"]] = time.monotonic()
            with lock:
                elements.update(map(tuple, message["elements"]))


@contextmanager
def logged_round():
    began = time.monotonic_ns()
    yield
    print(json.dumps({"gossip.latency_ticks": (time.monotonic_ns() - began) // 250}), flush=True)


def traced_rounds():
    from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter
    from opentelemetry.sdk.trace import TracerProvider
    from opentelemetry.sdk.trace.export import BatchSpanProcessor

    provider = TracerProvider()
    provider.add_span_processor(BatchSpanProcessor(OTLPSpanExporter()))
    return lambda: provider.get_tracer("mesh").start_as_current_span("mesh.gossip.round")


def gossip(timed_round):
    while True:
        with timed_round():
            if "slow" in WORDS:
                time.sleep(0.03)
            with lock:
                known = list(elements)
            send(known)
        time.sleep(CONFIG["gossip"]["interval_ms"] / 1000)


class Control(BaseHTTPRequestHandler):
    def do_GET(self):
        if self.path == "/status":
            return self.answer(200, {"state": "serving"})
        if not self.path.startswith("/objects/"):
            return self.answer(404, {"error": "no such route"})
        name = self.path.removeprefix("/objects/").partition("?")[0]
        with lock:
            value = [element for of, element in elements if of == name]
        return self.answer(200, {"value": value})

    def do_POST(self):
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        writes = [(operation["object"], operation["value"]) for operation in body["operations"]]
        if self.path == "/lie":
            send(writes, forged=True)
            return self.answer(200, {"sent": len(CONFIG["peers"])})
        if not has_quorum():
            return self.answer(409, {"error": "no quorum"})
        with lock:
            elements.update(writes)
        return self.answer(200, {})

    def answer(self, status, body):
        text = json.dumps(body).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)

    def log_message(self, *_):
        pass


signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
network = socket.socket(type=socket.SOCK_DGRAM)
network.bind(address(CONFIG["listen"]))
threading.Thread(target=receive, daemon=True).start()
threading.Thread(target=gossip, args=[traced_rounds() if "spans" in WORDS else logged_round], daemon=True).start()
ThreadingHTTPServer(address(CONFIG["control"]), Control).serve_forever()
