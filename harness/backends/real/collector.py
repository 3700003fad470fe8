"""Receives the spans that nodes export over OTLP/HTTP, and prints them.  Its argument is the address to listen on.

It runs where the nodes can reach it: as a process, or in a container that gets this file as text.  So it imports only
the standard library.  Its first line is its URL, whose path is a secret.  Each node exports to that URL, "/" and its
number.  Each further line is one export: the node, "json" or "protobuf", and the body, in gzip and then in base64.
"""

from __future__ import annotations

import base64
import gzip
import re
import secrets
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

BODY_BYTES_MAX = 4 * 1024 * 1024
PRINTED_BYTES_MAX = 15_000_000
"""Later exports are dropped.  The log of a container keeps only a little more."""
SECRET = secrets.token_hex(16)


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    printing = threading.Lock()
    printed_bytes = 0

    def do_POST(self) -> None:
        route = re.fullmatch(rf"/{SECRET}/(\d+)/v1/(\w+)", self.path)
        body = self._body() if route else None
        if route is None or body is None:
            self.send_error(404 if route is None else 413)
            return
        is_json = "json" in self.headers.get("Content-Type", "")
        if route[2] == "traces":
            is_packed = self.headers.get("Content-Encoding") == "gzip"
            packed = body if is_packed else gzip.compress(body, compresslevel=1)
            self._print(f"{route[1]} {'json' if is_json else 'protobuf'} {base64.b64encode(packed).decode()}")
        answer = b"{}" if is_json else b""
        self.send_response(200)
        self.send_header("Content-Type", "application/json" if is_json else "application/x-protobuf")
        self.send_header("Content-Length", str(len(answer)))
        self.end_headers()
        self.wfile.write(answer)

    def _body(self) -> bytes | None:
        """Return None if it is too long."""
        if self.headers.get("Transfer-Encoding", "").lower() != "chunked":
            length = int(self.headers.get("Content-Length", 0))
            return self.rfile.read(length) if 0 <= length <= BODY_BYTES_MAX else None
        body = b""
        while True:
            length = int(self.rfile.readline(100).partition(b";")[0], 16)
            if not 0 <= length <= BODY_BYTES_MAX - len(body):
                return None
            body += self.rfile.read(length + len(b"\r\n"))[:length]
            if not length:
                return body

    def _print(self, line: str) -> None:
        with self.printing:
            Handler.printed_bytes += len(line)
            if Handler.printed_bytes <= PRINTED_BYTES_MAX:
                _print_line(line)

    def log_message(self, format: str, *arguments: object) -> None:
        """Only exports are printed."""


class Server(ThreadingHTTPServer):
    def server_bind(self) -> None:
        """The base class would look up the host's name, and a container has no name server."""
        self.socket.bind(self.server_address)

    def handle_error(self, request: object, client_address: object) -> None:
        """A node may be killed in the middle of an export."""


def _print_line(line: str) -> None:
    sys.stdout.write(f"{line}\n")
    sys.stdout.flush()


if __name__ == "__main__":
    with Server((sys.argv[1], 0), Handler) as server:
        _print_line(f"http://{sys.argv[1]}:{server.socket.getsockname()[1]}/{SECRET}")
        server.serve_forever()
