"""Each form of message that RFC 9112 allows gets HTTP errors, wherever it is split.  `http.client` reads the result."""

from http.client import HTTPResponse, IncompleteRead
from io import BytesIO
from types import SimpleNamespace

import pytest

from faults.middlebox.protocols import PIPELINED, UNREADABLE, UPGRADED, Protocols, greeting_at
from tests.faults.test_middlebox import CHUNKED, DOWN, GET, OK, UP, Wire

CONTINUE = b"HTTP/1.1 100 Continue\r\n\r\n"
HINTS = b"HTTP/1.1 102 Processing\r\n\r\nHTTP/1.1 103 Early Hints\r\nLink: </a>\r\nContent-Length: 9\r\n\r\n"
IN_CHUNKS = b'4;note="a;b"\r\nbody\r\n00A \r\n0\r\n\r\nGET /\r\n0;last\r\nChecksum: 1\r\n\r\n'
NEXT = b"GET /next HTTP/1.1\r\n\r\n"
REQUESTS = {
    "case": b"POST /a HTTP/1.1\r\ncontent-LENGTH:4\r\n\r\nbody",
    "list of lengths": b"POST /a HTTP/1.1\r\nContent-Length: 4, 04\r\nContent-Length: 4\r\n\r\nbody",
    "folded": b"POST /a HTTP/1.1\r\nContent-Length:\r\n 4\r\nNote: a\r\n Content-Length: 9\r\n\r\nbody",
    "bare LF": b"POST /a HTTP/1.1\nContent-Length: 4\n\nbody",
    "empty lines": b"\r\n\nPOST /a HTTP/1.1\r\nContent-Length: 4\r\n\r\nbody\r\n",
    "chunks": b"POST /a HTTP/1.1\r\nTransfer-Encoding: gzip, Chunked\r\nContent-Length: 1\r\n\r\n" + IN_CHUNKS,
    "chunks with bare LF": b"POST /a HTTP/1.1\nTransfer-Encoding: chunked\n\n4\nbody\n0\n\n",
    "absolute": b"GET http://b:80/a?c HTTP/1.1\r\n\r\n",
    "asterisk": b"OPTIONS * HTTP/1.1\r\n\r\n",
    "extension method": b"m-search.2 /a HTTP/1.1\r\n\r\n",
    "spaces and UTF-8": "GET  /ä\tHTTP/1.1 \r\nName: ö\r\n\r\n".encode(),
    "HTTP/1.0": b"GET /a HTTP/1.0\r\nConnection: keep-alive\r\n\r\n",
    "declined upgrade": b"GET /a HTTP/1.1\r\nConnection: Upgrade\r\nUpgrade: h2c\r\n\r\n",
}
RESPONSES = {  # the interim responses, and the final one
    "continue": (CONTINUE, OK),
    "several interim": (CONTINUE + HINTS, CHUNKED),
    "chunks": (b"", b"HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n" + IN_CHUNKS),
    "bare LF": (b"HTTP/1.1 100\n\n", b"HTTP/1.1 200\nContent-Length: 4\n\nbody"),
    "empty line": (b"\r\n", OK),
    "HTTP/1.0": (b"", OK.replace(b"1.1", b"1.0")),
}
each_request = pytest.mark.parametrize("request_", REQUESTS.values(), ids=REQUESTS)
each_response = pytest.mark.parametrize(("interim", "final"), RESPONSES.values(), ids=RESPONSES)


def splits(data):
    """Yield the pieces of each split in two, and then single bytes."""
    for at in range(len(data)):
        yield data[:at], data[at:]
    yield [bytes([byte]) for byte in data]


def response_after(earlier, wire):
    received = wire.data(DOWN)
    assert received.startswith(earlier)
    response = HTTPResponse(SimpleNamespace(makefile=lambda mode: BytesIO(received[len(earlier) :])))
    response.begin()
    return response


def protocols_of(wire):
    return {protocol for _, protocol in wire.box.protocols.used} - {"http"}


@each_request
def test_each_request_is_hit_before_the_server_has_its_head(request_):
    for pieces in splits(request_):
        wire = Wire().fail("503-before").send(UP, *pieces)
        assert wire.response().status == 503
        assert b"\n\n" not in wire.data(UP).replace(b"\r", b"").lstrip()


@each_request
def test_the_call_after_each_request_is_hit(request_):
    for pieces in splits(request_):
        wire = Wire().fail("429", route="GET /next").send(UP, *pieces).send(DOWN, OK).send(UP, NEXT)
        assert (wire.data(UP), response_after(OK, wire).status) == (request_, 429)


@each_response
def test_each_response_is_replaced_after_its_interim_ones(interim, final):
    for pieces in splits(interim + final):
        response = response_after(interim, Wire().fail("502-after").send(UP, GET).send(DOWN, *pieces))
        assert response.status == 502 and response.read().endswith(b"</html>")


@each_response
def test_a_caller_can_notice_the_cut_of_each_response(interim, final):
    for pieces in splits(interim + final):
        response = response_after(interim, Wire().fail("cut-body").send(UP, GET).send(DOWN, *pieces))
        with pytest.raises(IncompleteRead):
            response.read()


@pytest.mark.parametrize(
    ("request_", "response"),
    [
        *((GET, interim + final) for interim, final in RESPONSES.values()),
        (GET, b"HTTP/1.1 200 OK\r\nContent-Length: 4,4\r\n\r\nbody"),
        (GET, b"HTTP/1.1 204 No Content\r\nContent-Length: 4\r\n\r\n"),
        (GET, b"HTTP/1.1 304 Not Modified\r\nTransfer-Encoding: chunked\r\n\r\n"),
        (GET.replace(b"GET", b"HEAD"), CONTINUE + OK[:-4]),
        (b"CONNECT b:80 HTTP/1.1\r\n\r\n", OK.replace(b"200 OK", b"407 Who")),
    ],
)
def test_the_call_after_each_response_is_hit(request_, response):
    for pieces in splits(response):
        wire = Wire().fail("429", route="GET /next").send(UP, request_).send(DOWN, *pieces).send(UP, NEXT)
        assert response_after(response, wire).status == 429


def test_a_head_may_be_large():
    request = GET.replace(b"Host", b"Cookie: %b\r\nHost" % (b"x" * 100_000))
    assert Wire().fail("429").send(UP, request[:50_000], request[50_000:]).response().status == 429


def test_a_caller_that_waits_for_continue_gets_the_error_in_its_place():
    wire = Wire().fail("503-before").send(UP, b"PUT /a HTTP/1.1\r\nExpect: 100-continue\r\nContent-Length: 4\r\n\r\n")
    assert (wire.data(UP), wire.response().status) == (b"", 503)


def test_a_body_that_ends_with_its_connection_is_replaced_but_never_read_as_a_response():
    head = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: gzip\r\n\r\n"
    assert Wire().fail("500-after").send(UP, GET).send(DOWN, head).response().status == 500
    wire = Wire().send(UP, GET, GET).send(DOWN, head).fail("500-after", "cut-body").send(DOWN, OK)
    assert wire.data(DOWN) == head + OK


def test_a_later_call_of_a_pipeline_is_hit_behind_the_earlier_responses():
    for pieces in splits(CHUNKED + OK):
        wire = Wire().fail("503-after", route="GET /next").send(UP, GET + NEXT).send(DOWN, *pieces)
        assert response_after(CHUNKED, wire).status == 503


def test_an_error_announces_the_close_only_if_the_server_has_no_later_request():
    wire = Wire().fail("503-before").send(UP, GET + NEXT)
    assert (wire.data(UP), wire.response().getheader("Connection")) == (b"", "close")
    response = Wire().fail("503-after").send(UP, GET + NEXT).send(DOWN, OK).response()
    assert (response.status, response.getheader("Connection")) == (503, None)


def test_a_route_that_always_comes_behind_another_gets_the_errors_that_it_can():
    wire = Wire().fail("429", "500-after", route="GET /next")
    wire.send(UP, GET + NEXT).send(DOWN, OK + OK).send(UP, GET + NEXT).send(DOWN, OK + OK)
    assert response_after(OK * 3, wire).status == 500
    assert protocols_of(wire) == {PIPELINED}


@pytest.mark.parametrize(
    ("request_", "response", "noted"),
    [
        (GET, CONTINUE + b"HTTP/1.1 101 Switching Protocols\r\n\r\n" + OK, {UPGRADED}),
        (b"CONNECT b:80 HTTP/1.1\r\n\r\n", OK, {UPGRADED}),
        (b"POST /a HTTP/1.1\r\nContent-Length: 1, 2\r\n\r\n", OK, {UNREADABLE}),
        (GET, b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nno size\r\n", {UNREADABLE}),
        (GET, OK + b"HTTP/1.1 408 Request Timeout\r\n\r\n", set()),
        (b"\x00\x01 another protocol", b"", set()),
    ],
)
def test_a_connection_that_cannot_be_followed_passes_and_is_noted(request_, response, noted):
    wire = Wire().send(UP, request_).send(DOWN, response).fail("429", "500-after").send(UP, GET).send(DOWN, OK)
    assert (wire.data(UP), wire.data(DOWN)) == (request_ + GET, response + OK)
    assert protocols_of(wire) == noted


def test_a_run_without_the_fault_notes_no_route_for_the_rest_of_a_split_method():
    protocols = Protocols()
    for data in (b"OST /a HTTP/1.1\r\n", b"\r\nVERSION-CONTROL /b HTTP/1.1\n"):
        protocols.note(0, greeting_at(data))
    assert protocols.used == {(0, "http"): {"VERSION-CONTROL /b"}}
