"""Reads a query of DNS and writes its answer, by dnspython.  Its import is slow, so only resolvers import this."""

from __future__ import annotations

from collections.abc import Callable

import dns.exception
import dns.flags
import dns.message
import dns.opcode
import dns.rcode
import dns.rdata
import dns.rrset
from dns.rdataclass import RdataClass
from dns.rdatatype import RdataType

from harness.backends.dns.settings import UDP_BYTES_MAX
from harness.backends.dns.zone import Zone

HEADER_BYTES, TCP_BYTES_MAX = 12, 0xFFFF

# dnspython imports the class of a record at its first use.  In the simulator, that would be an import of a node.
for _type in (RdataType.A, RdataType.PTR, RdataType.OPT):
    dns.rdata.get_rdata_class(RdataClass.IN, _type)  # type: ignore[no-untyped-call]


def answer_to(message: bytes, zone: Zone, look_up: Callable[[str], int], *, over_tcp: bool) -> bytes | None:
    """Return None for what must get no answer: a response, or less than a header.

    `look_up` gets the name, and returns the code of an error, or 0.  An answer that is too long has the flag TC and
    only the records that fit.  The asker then tries TCP.
    """
    if len(message) < HEADER_BYTES or int.from_bytes(message[2:4]) & dns.flags.QR:
        return None
    try:
        query = dns.message.from_wire(message, ignore_trailing=True)
    except dns.exception.DNSException:
        query = dns.message.from_wire(message[:4].ljust(HEADER_BYTES, b"\0"))  # its id and flags, without a question
    response = dns.message.make_response(query, recursion_available=True, our_payload=UDP_BYTES_MAX)
    response.flags |= query.flags & dns.flags.CD
    if query.ednsflags & dns.flags.DO:
        response.want_dnssec()

    code = _refusal_of(query) or look_up(_name_in(query)) or _add_records(response, zone)
    response.set_rcode(dns.rcode.Rcode(code))
    if code in (dns.rcode.NOERROR, dns.rcode.NXDOMAIN):
        response.flags |= dns.flags.AA
    udp_bytes = min(max(query.payload, 512), UDP_BYTES_MAX)
    return response.to_wire(max_size=TCP_BYTES_MAX if over_tcp else udp_bytes, prefer_truncation=True)


def _refusal_of(query: dns.message.Message) -> int:
    """Return the code for a query that cannot be looked up, or 0."""
    if query.edns > 0:
        return dns.rcode.BADVERS
    if query.opcode() != dns.opcode.QUERY:
        return dns.rcode.NOTIMP
    if len(query.question) != 1:
        return dns.rcode.FORMERR
    return 0 if query.question[0].rdclass in (RdataClass.IN, RdataClass.ANY) else dns.rcode.REFUSED


def _name_in(message: dns.message.Message) -> str:
    return message.question[0].name.to_text(omit_final_dot=True).lower()


def _add_records(response: dns.message.Message, zone: Zone) -> int:
    """Add the zone's records for the question, and return the answer's code."""
    question, name = response.question[0], _name_in(response)
    if addresses := zone.addresses(name):
        type, values = RdataType.A, addresses
    elif hostname := zone.hostname_at(name):
        type, values = RdataType.PTR, [f"{hostname}."]
    else:
        return dns.rcode.NXDOMAIN
    if question.rdtype in (type, RdataType.ANY):  # dnspython would shuffle the records of one set, and cut off all
        response.answer += [dns.rrset.from_text(question.name, zone.ttl_s, "IN", type, value) for value in values]
    return dns.rcode.NOERROR
