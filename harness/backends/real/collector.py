"""A small standalone program that receives OpenTelemetry spans over OTLP/HTTP, and prints them.

The harness starts it if it needs the timings of a subject that does not serve GET /ticks.  `tick_samples` then reads
its output.  It must run where the nodes can reach it: as a local process, or in a container that gets this file as
text.  So it imports only the standard library.

Usage: python collector.py ADDRESS_TO_LISTEN_ON

The first line of the output is the collector's URL, whose path is a random secret.  Node 3 exports to URL/3.  Each
further line is one export: the node, the encoding ("json" or "protobuf"), and the body, gzipped and then in base64.

    http://127.0.0.1:40123/9f86d081...
    3 protobuf H4sIAAAA...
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
"""The limit of the whole output.  Later exports are dropped, because a container's log keeps only a little more."""
SECRET = secrets.token_hex(16)


class Handler(BaseHTTPRequestHandler):
    """Accepts POST /SECRET/NODE/v1/SIGNAL.  It prints traces, and discards other signals such as metrics."""

    protocol_version = "HTTP/1.1"
    print_lock = threading.Lock()
    printed_bytes = 0

    def do_POST(self) -> None:
        route = re.fullmatch(rf"/{SECRET}/(\d+)/v1/(\w+)", self.path)
        body = self._read_body() if route else None
        if route is None or body is None:
            self.send_error(404 if route is None else 413)
            return
        is_json = "json" in self.headers.get("Content-Type", "")
        if route[2] == "traces":
            is_compressed = self.headers.get("Content-Encoding") == "gzip"
            compressed = body if is_compressed else gzip.compress(body, compresslevel=1)
            self._print_export(
                f"{route[1]} {'json' if is_json else 'protobuf'} {base64.b64encode(compressed).decode()}"
            )
        answer = b"{}" if is_json else b""
        self.send_response(200)
        self.send_header("Content-Type", "application/json" if is_json else "application/x-protobuf")
        self.send_header("Content-Length", str(len(answer)))
        self.end_headers()
        self.wfile.write(answer)

    def _read_body(self) -> bytes | None:
        """Return the request's body, which may be chunked, or None if it is longer than BODY_BYTES_MAX."""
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

    def _print_export(self, line: str) -> None:
        with self.print_lock:
            Handler.printed_bytes += len(line)
            if Handler.printed_bytes <= PRINTED_BYTES_MAX:
                _print_line(line)

    def log_message(self, format: str, *arguments: object) -> None:
        """Log nothing, so that the output has only the exports."""


class Server(ThreadingHTTPServer):
    def server_bind(self) -> None:
        """Bind without the base class's lookup of the host name, because a container has no DNS server."""
        self.socket.bind(self.server_address)

    def handle_error(self, request: object, client_address: object) -> None:
        """Ignore a failed request, because a node may be killed in the middle of an export."""


def _print_line(line: str) -> None:
    sys.stdout.write(f"{line}\n")
    sys.stdout.flush()


if __name__ == "__main__":
    with Server((sys.argv[1], 0), Handler) as server:
        _print_line(f"http://{sys.argv[1]}:{server.socket.getsockname()[1]}/{SECRET}")
        server.serve_forever()
