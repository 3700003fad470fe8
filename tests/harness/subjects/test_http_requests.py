"""`knhk.http_request` refuses only what a server has surely not carried out."""

import socket
import struct
import threading
from contextlib import closing, suppress
from http.client import HTTPConnection, HTTPSConnection

import pytest

import knhk
from harness.subjects.adapter import http_requests
from harness.subjects.adapter.adapter import outcome_of

SILENCE, RESET = "silence", "reset"


def reply(status, body=b"", headers=""):
    return f"HTTP/1.1 {status} X\r\nContent-Length: {len(body)}\r\n{headers}\r\n".encode() + body


class Server:
    """Gives these replies on one connection, and then closes it and its port.  `requests` has what it has received."""

    def __init__(self, replies):
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port = self.listener.getsockname()[1]
        self.requests = []
        self.thread = threading.Thread(target=self._serve, args=(replies,), daemon=True)
        self.thread.start()

    def _serve(self, replies):
        with self.listener:
            connection, _ = self.listener.accept()
        with connection, connection.makefile("rb") as stream, suppress(ConnectionError):
            for answer in replies:
                head = b"".join(iter(stream.readline, b"\r\n")).lower()
                size = head.partition(b"content-length: ")[2].partition(b"\r\n")[0]
                self.requests.append(head + stream.read(int(size or 0)))
                if answer == SILENCE:
                    stream.read()
                elif answer == RESET:
                    connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
                else:
                    connection.sendall(answer)


@pytest.fixture
def serve():
    connections = []

    def start(*replies, timeout=30):
        server = Server(replies)
        connections.append(HTTPConnection("127.0.0.1", server.port))
        connections[-1].connect()
        connections[-1].sock.settimeout(timeout)
        return server, connections[-1]

    yield start
    for connection in connections:
        connection.close()


def outcome(connection, **options):
    try:
        knhk.http_request(connection, "POST", "/key", **options)
    except Exception as error:
        return outcome_of(error)[0]
    return "ok"


def test_a_request_carries_its_parts_and_the_connection_is_kept(serve):
    server, connection = serve(reply(200, b"[1]", "ETag: 7\r\n"), reply(204))
    answer = knhk.http_request(connection, "PUT", "/key", "é☃", headers={"If-Match": "6"})
    assert (answer.status, answer.headers["etag"], answer.json()) == (200, "7", [1])
    assert knhk.http_request(connection, "GET", "/").body == b""
    assert server.requests[0].startswith(b"put /key ") and server.requests[0].endswith("if-match: 6\r\né☃".encode())


def test_no_status_is_a_refusal_by_itself(serve):
    statuses = range(200, 600)
    server, connection = serve(*(reply(status, headers="Location: /other\r\n") for status in statuses))
    outcomes = {status: outcome(connection) for status in statuses}
    assert outcomes == dict.fromkeys(statuses, "info") | {200: "ok", 201: "ok", 204: "ok"}
    assert len(server.requests) == len(statuses), "no request is repeated, and no redirect is followed"


def test_the_adapter_says_what_a_status_means(serve):
    _, connection = serve(reply(404), reply(412), reply(503), reply(412, b"another\nvalue"))
    assert [outcome(connection, ok=[404], refused=[412]) for _ in range(3)] == ["ok", "fail", "info"]
    with pytest.raises(knhk.Refused, match=r"^status 412 another value$"):
        knhk.http_request(connection, "PUT", "/key", refused=[412])


@pytest.mark.parametrize(
    "answer",
    [
        pytest.param(b"", id="closed"),
        pytest.param(RESET, id="reset"),
        pytest.param(SILENCE, id="time-out"),
        pytest.param(b"-ERR unknown command\r\n", id="no-http"),
        pytest.param(reply(200, b"12345")[:-2], id="short-body"),
        pytest.param(reply(412, b"12345")[:-2], id="short-refusal"),
        pytest.param(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\n12\r\n", id="no-last-chunk"),
        pytest.param(reply(103) + reply(412), id="early-hints"),
        pytest.param(reply(200, b"x" * 101), id="too-large"),
    ],
)
def test_an_error_after_the_request_has_left_is_unknown(serve, monkeypatch, answer):
    monkeypatch.setattr(http_requests, "BODY_BYTES_MAX", 100)
    server, connection = serve(answer, timeout=0.05 if answer == SILENCE else 30)
    assert outcome(connection, refused=[412]) == "info"
    server.thread.join()
    assert len(server.requests) == 1 and connection.sock is None


def test_a_request_on_a_dead_connection_is_unknown_and_one_without_a_connection_is_refused(serve):
    server, connection = serve(reply(200))
    assert outcome(connection) == "ok"
    server.thread.join()
    with socket.socket() as deaf:  # it keeps a port on which nothing listens
        deaf.bind(("127.0.0.1", 0))
        connection.port = deaf.getsockname()[1]
        assert [outcome(connection), outcome(connection)] == ["info", "fail"]


def test_a_failed_handshake_is_refused_each_time():
    with socket.create_server(("127.0.0.1", 0)) as silent:
        port = silent.getsockname()[1]
        with closing(HTTPSConnection("127.0.0.1", port, timeout=0.05)) as connection:
            assert [outcome(connection), outcome(connection)] == ["fail", "fail"]
