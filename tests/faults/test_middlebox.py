"""The policy of HTTP errors, segment by segment.  The standard library's parser says what a caller makes of it."""

import ssl
from contextlib import suppress
from http.client import HTTPResponse, IncompleteRead
from io import BytesIO
from string import ascii_lowercase
from types import SimpleNamespace

import pytest

from faults.kinds.http_error import HttpError
from faults.middlebox.box import Middlebox
from faults.middlebox.protocols import greeting_at, route_of
from faults.middlebox.tcp import WRAP, Flow, Segment
from faults.switch.middlebox import span

UP = Flow(0, 1, 40000, 80)
DOWN = UP.turned()
GET = b"GET /a HTTP/1.1\r\nHost: b\r\n\r\n"
POST = b"POST /a HTTP/1.1\r\nHost: b\r\nContent-Length: %d\r\n\r\n" % len(GET)
OK = b"HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nbody"
CHUNKED = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nx\r\n0\r\n\r\n"


class Wire:
    """One connection through a middlebox.  Its numbers wrap around within the first message."""

    def __init__(self):
        self.box = Middlebox(span, lambda *event: None, lambda: 0)
        self.policy = self.box.install(HttpError.policy())
        self.connect(WRAP - 9)

    def connect(self, first):
        self.next = {UP: first + 1, DOWN: first + 1}
        self.arrived = {UP: [], DOWN: []}
        self.deliver(Segment(UP, "syn", first, first + 1, 0), Segment(DOWN, "syn-ack", first, first + 1, first + 1))

    def fail(self, *errors, **fields):
        self.policy.apply("f", HttpError(links=((0, 1),), errors=errors, **fields))
        return self

    def segment(self, flow, data):
        number = self.next[flow]
        self.next[flow] = (number + len(data)) % WRAP
        return Segment(flow, "data", number, self.next[flow], self.next[flow.turned()], data)

    def deliver(self, *segments):
        for segment in segments:
            forged = self.box.intercept(segment)
            for arriving in [segment] if forged is None else forged:
                self.arrived[arriving.flow].append(arriving)

    def send(self, flow, *pieces):
        self.deliver(*(self.segment(flow, piece) for piece in pieces if piece))
        return self

    def data(self, flow):
        return b"".join(segment.data for segment in self.arrived[flow])

    def response(self, skip=b""):
        response = HTTPResponse(SimpleNamespace(makefile=lambda mode: BytesIO(self.data(DOWN).removeprefix(skip))))
        response.begin()
        return response


def test_the_server_never_gets_the_whole_head_wherever_it_is_split():
    for at in range(len(POST)):
        wire = Wire().fail("429").send(UP, POST[:at], POST[at:], GET)
        assert wire.data(UP) == POST[:at]
        assert wire.arrived[UP][-1].kind == "reset"
        assert wire.response().getheader("Retry-After") == "1"
        assert wire.arrived[DOWN][-1].acknowledged == wire.next[UP]


def test_a_request_without_a_host_is_hit():
    assert Wire().fail("429").send(UP, b"GET / HTTP/1.1\r\n\r\n").response().status == 429


def test_a_retransmitted_request_is_no_new_call_but_the_next_on_its_connection_is():
    wire = Wire()
    request = wire.segment(UP, GET)
    wire.deliver(request)
    wire.send(DOWN, CHUNKED).fail("503-before").deliver(request)
    assert wire.data(DOWN) == CHUNKED
    assert wire.send(UP, GET).response(skip=CHUNKED).status == 503


def test_a_body_that_looks_like_a_request_is_none():
    assert Wire().send(UP, POST).fail("503-before").send(UP, GET).data(UP) == POST + GET


def test_a_head_that_comes_behind_its_body_is_hit_and_so_is_its_copy():
    wire = Wire().fail("503-before")
    head, body = wire.segment(UP, POST), wire.segment(UP, GET)
    wire.deliver(body, head, head)
    assert (wire.data(UP), wire.response().status) == (GET, 503)


def test_a_caller_that_holds_a_later_part_of_the_response_is_spared():
    wire = Wire().fail("503-after").send(UP, GET)
    head, body = wire.segment(DOWN, OK[:-4]), wire.segment(DOWN, OK[-4:])
    wire.deliver(body, head)
    assert wire.arrived[DOWN][1:] == [body, head]


def test_an_error_after_the_server_has_acted_waits_for_the_final_response():
    head = POST.replace(b"Host", b"Expect: 100-continue\r\nHost")
    wire = Wire().fail("502-after").send(UP, head).send(DOWN, b"HTTP/1.1 100 Continue\r\n\r\n")
    wire.send(UP, GET).send(DOWN, OK[:20], OK[20:])
    assert (wire.data(UP), wire.response().status) == (head + GET, 502)
    assert wire.data(DOWN).endswith(b"</html>")


def test_responses_to_head_have_no_body():
    head = GET.replace(b"GET", b"HEAD")
    wire = Wire().send(UP, head).send(DOWN, OK[:-4]).fail("500-before").send(UP, head)
    assert wire.response(skip=OK[:-4]).status == 500
    assert wire.data(DOWN).endswith(b"\r\n\r\n")


@pytest.mark.parametrize("response", [OK, CHUNKED])
def test_a_caller_can_notice_each_cut(response):
    for at in range(len(response)):
        wire = Wire().fail("cut-body").send(UP, GET).send(DOWN, response[:at], response[at:])
        with pytest.raises(IncompleteRead):
            wire.response().read()


@pytest.mark.parametrize("response", [b"HTTP/1.1 204 No Content\r\n\r\n", b"HTTP/1.0 200 OK\r\n\r\nuntil the end"])
def test_a_route_whose_body_cannot_be_cut_gets_the_next_error(response):
    wire = Wire().fail("cut-body", "429").send(UP, GET).send(DOWN, response)
    assert wire.data(DOWN) == response
    wire.connect(1000)
    assert wire.send(UP, GET).response().status == 429


@pytest.mark.parametrize(
    ("request_", "response"),
    [
        (GET.replace(b"Host", b"Upgrade: websocket\r\nHost"), b"HTTP/1.1 101 Switching Protocols\r\n\r\n"),
        (b"CONNECT b:80 HTTP/1.1\r\nHost: b\r\n\r\n", b"HTTP/1.1 200 OK\r\n\r\n"),
        (b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", b""),
        (b"*1\r\n$4\r\nPING\r\n", b"+PONG\r\n"),
    ],
)
def test_other_protocols_pass_unchanged(request_, response):
    wire = Wire().send(UP, request_).send(DOWN, response).fail("503-before").send(UP, GET).send(DOWN, OK)
    assert (wire.data(UP), wire.data(DOWN)) == (request_ + GET, response + OK)


@pytest.mark.parametrize(("calls", "expected"), [(1, [503, 200, 200]), (2, [503, 503, 200]), ("all", [503] * 3)])
def test_so_many_calls_are_hit(calls, expected):
    wire, statuses = Wire().fail("503-after", calls=calls), []
    for first in (1000, 2000, 3000):
        wire.connect(first)
        statuses.append(wire.send(UP, GET).send(DOWN, OK).response().status)
    assert statuses == expected


def test_routes_that_are_called_only_once_get_each_error():
    wire, statuses = Wire().fail("429", "500-after", "502-after"), set()
    for number, word in enumerate(ascii_lowercase):
        wire.connect(1000 * number)
        statuses.add(wire.send(UP, GET.replace(b"/a", b"/users/" + word.encode())).send(DOWN, OK).response().status)
    assert statuses == {429, 500, 502}


@pytest.mark.parametrize(
    ("target", "path"),
    [
        ("/v1/orders/17/pay?key=3", "/v1/orders/*/pay"),
        ("http://shop:80/users/a@b.org", "/users/*"),
        ("HTTP://shop?all", "/"),
        ("*", "*"),
        ("/jobs/0b9e4c1a-77aa-4c1e-9d7e-3f2a5b6c7d8e", "/jobs/*"),
    ],
)
def test_ids_are_folded(target, path):
    assert route_of(b"PUT", target.encode()) == f"PUT {path}"


def test_protocols_are_known_by_their_first_bytes():
    hello = ssl.MemoryBIO()
    with suppress(ssl.SSLWantReadError):
        ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).wrap_bio(ssl.MemoryBIO(), hello, server_hostname="b").do_handshake()
    greetings = (GET, hello.read(), b"PRI * HTTP/2.0\r\n\r\n")
    assert [greeting_at(data).lastgroup for data in greetings] == ["http", "tls", "http2"]
    assert greeting_at(b"GET key\r\n") is None
