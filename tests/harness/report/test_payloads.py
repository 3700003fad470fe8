"""What the record of messages says about the data of TCP and UDP."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.backends.simulator.tcpip.frames import DATA, SEGMENT
from harness.backends.simulator.tcpip.payloads import payload_label
from harness.backends.simulator.tcpip.stack import label, shows_content

HEADERS = b"Host: n1\r\nAuthorization: Basic secret\r\n\r\n"
LABELS = {
    b"GET /version HTTP/1.1\r\n" + HEADERS: "GET /version",
    b"PUT /kv/a HTTP/1.1\r\n" + HEADERS + b'{"value": 7}': 'PUT /kv/a {"value": 7}',
    b"POST /raft HTTP/1.1\r\n" + HEADERS + b"\x08\x03\x10": "POST /raft, 3 bytes",
    b"HTTP/1.1 409 Conflict\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nold\r\n0\r\n\r\n": "HTTP 409 Conflict old",
    b"*1\r\n$5\r\nMULTI\r\n*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$2\r\n\x00\xff\r\n": "MULTI; SET k (2 bytes)",
    b"+FULLRESYNC 8de1 0\r\n": "+FULLRESYNC 8de1 0",
    b'\x00\x00\x00\x0b{"term": 4}': '{"term": 4}',
    b"\x17\x03\x03\x00\x02\x9a{": "7 bytes",
    b"\x00\x85\xa4Term\x04": "8 bytes",
}


@pytest.mark.parametrize(("payload", "words"), LABELS.items(), ids=LABELS.values())
def test_plain_data_shows_its_beginning_and_binary_data_its_size(payload, words):
    said = label(SEGMENT.pack(DATA, 40000, 80, 0, 0, 0) + payload)
    assert said == f"TCP to 80: {words}"
    assert shows_content(said) == (words != f"{len(payload)} bytes")


@given(st.sampled_from(list(LABELS)), st.integers(0, 60), st.binary(max_size=20), st.integers(1, 500))
def test_any_data_has_a_short_and_printable_label(payload, cut, rest, times):
    words = payload_label(payload[:cut] + rest * times)
    assert words.isprintable() and len(words) < 250
