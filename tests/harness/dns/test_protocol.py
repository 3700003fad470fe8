"""Our resolver follows the RFCs of DNS.  dnspython writes the queries, and reads the answers."""

import socket
import time

import pytest
from dns import edns, flags, message, opcode, query, rcode

from faults.kinds.dns import Dns
from harness.backends.dns import resolver, session

HOST, TIMEOUT_S = "127.0.0.1", 10
each_transport = pytest.mark.parametrize("transport", ["udp", "tcp"])


def ask(name_server, transport, question):
    """dnspython refuses an answer with another id, opcode or question."""
    port = getattr(name_server, f"{transport}_port")
    return getattr(query, transport)(question, HOST, TIMEOUT_S, port)


def values_of(answer):
    return [str(record) for records in answer.answer for record in records]


def connect(name_server):
    return socket.create_connection((HOST, name_server.tcp_port), TIMEOUT_S)


def framed(name):
    return message.make_query(name, "A").to_wire(prepend_length=True)


def answers_until_the_close(connection):
    with connection.makefile("rb") as stream:
        while length := stream.read(2):
            yield values_of(message.from_wire(stream.read(int.from_bytes(length))))


@each_transport
@pytest.mark.parametrize(
    ("question", "code", "values"),
    [
        (("N0", "A"), rcode.NOERROR, ["10.77.0.1"]),
        (("n0", "ANY"), rcode.NOERROR, ["10.77.0.1"]),
        (("n0", "AAAA"), rcode.NOERROR, []),
        (("n0", "HTTPS"), rcode.NOERROR, []),
        (("1.0.77.10.IN-addr.arpa", "PTR"), rcode.NOERROR, ["n0."]),
        (("_http._tcp.n0", "SRV"), rcode.NXDOMAIN, []),
        (("\\255", "A"), rcode.NXDOMAIN, []),
        ((".", "NS"), rcode.NXDOMAIN, []),
        (("n0", "A", "CH"), rcode.REFUSED, []),
    ],
)
def test_each_question_gets_its_answer(name_server, transport, question, code, values):
    asked = message.make_query(*question)
    answer = ask(name_server, transport, asked)
    assert (answer.rcode(), values_of(answer), answer.edns) == (code, values, -1)
    assert str(answer.question[0]) == str(asked.question[0])  # also in the case of its letters


@each_transport
@pytest.mark.parametrize(("fault", "code"), [("temporary-failure", rcode.SERVFAIL), ("no-such-name", rcode.NXDOMAIN)])
def test_both_transports_meet_the_fault(name_server, transport, fault, code):
    name_server.service.apply("f", Dns(nodes=(1,), answer=fault))
    assert ask(name_server, transport, message.make_query("N0", "AAAA")).rcode() == code
    assert name_server.service.lift("f")["bites"] == 1


@pytest.mark.parametrize(("payload", "bytes_max"), [(None, 512), (100, 512), (1232, 1232)])
def test_an_answer_that_is_too_long_is_truncated(name_server, payload, bytes_max):
    answer = ask(name_server, "udp", message.make_query("many", "A", payload=payload))
    assert answer.flags & flags.TC
    assert bytes_max - 16 < len(answer.wire) <= bytes_max


@pytest.mark.parametrize(("transport", "payload"), [("udp", 4096), ("tcp", None), ("tcp", 512)])
def test_a_long_answer_is_whole_if_it_fits(name_server, transport, payload):
    answer = ask(name_server, transport, message.make_query("many", "A", payload=payload))
    assert (answer.flags & flags.TC, len(values_of(answer))) == (0, name_server.copies)


def test_edns_is_answered_in_version_0(name_server):
    options = [edns.GenericOption(65001, b"unknown")]
    answer = ask(name_server, "udp", message.make_query("n0", "A", want_dnssec=True, options=options))
    assert (answer.edns, answer.ednsflags, values_of(answer)) == (0, flags.DO, ["10.77.0.1"])
    answer = ask(name_server, "udp", message.make_query("n0", "A", use_edns=1))
    assert (answer.edns, answer.rcode(), values_of(answer)) == (0, rcode.BADVERS, [])


def test_another_operation_is_not_implemented(name_server):
    asked = message.make_query("n0", "A", flags=0)
    asked.set_opcode(opcode.NOTIFY)
    answer = ask(name_server, "udp", asked)
    assert (answer.rcode(), answer.flags & flags.RD) == (rcode.NOTIMP, 0)


def test_a_query_that_is_cut_off_is_a_format_error_and_a_response_gets_no_answer(name_server):
    def reply(data):
        return name_server.service.reply(1, data, 0, over_tcp=False)[0]

    whole = message.make_query("n0", "A", use_edns=0).to_wire()
    assert {reply(whole[:length]) for length in range(12)} == {None}
    assert {message.from_wire(reply(whole[:length])).rcode() for length in range(12, len(whole))} == {rcode.FORMERR}
    assert reply(reply(whole)) is None


def test_queries_share_a_connection_and_a_late_answer_holds_up_no_other(name_server):
    name_server.service.apply("f", Dns(nodes=(1,), answer="late", delay_ms=100, of=(0,)))
    data = framed("n0") + framed("n1") + framed("n2")
    with connect(name_server) as connection:
        connection.sendall(data[:1])
        time.sleep(0.01)
        connection.sendall(data[1:])
        connection.shutdown(socket.SHUT_WR)
        assert list(answers_until_the_close(connection)) == [["10.77.0.2"], ["10.77.0.3"], ["10.77.0.1"]]


def test_an_idle_connection_is_closed(name_server, monkeypatch):
    monkeypatch.setattr(session, "IDLE_NS", 10**7)
    with connect(name_server) as connection:
        assert connection.recv(1) == b""


def test_a_connection_beyond_the_limit_is_closed(name_server, monkeypatch):
    monkeypatch.setattr(resolver, "SESSIONS_MAX", 1)
    with connect(name_server) as first, connect(name_server) as second:
        assert second.recv(1) == b""
        first.sendall(framed("n0"))
        assert next(answers_until_the_close(first)) == ["10.77.0.1"]
