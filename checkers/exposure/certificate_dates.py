"""Says when a TLS library has refused a certificate for its dates.  The failures of such a run may show no bug."""

from __future__ import annotations

import re

from checkers.evidence.evidence import Evidence

_REFUSAL = re.compile(
    r"certificate (is not yet valid|not valid yet|has expired|expired)|CERT_(NOT_YET_VALID|HAS_EXPIRED)"
    r"|Certificate(NotYetValid|Expired)|InvalidCertificate\((NotValidYet|Expired)|validity check failed"
)
"""The words of OpenSSL, Go, Node.js, Java and rustls."""
REFUSED = "a TLS certificate is not valid at the time of the node's wall clock"


def refuses_dates(text: str) -> bool:
    """Whether a program's error or log line says that a certificate has not begun, or has expired."""
    return _REFUSAL.search(text) is not None


def has_refused_dates(evidence: Evidence) -> bool:
    errors = {str(operation.complete.error) for operation in evidence.operations if not operation.ok}
    lines = (str(event.data.get("text") or event.data.get("error")) for event in evidence.told("log", "crashed"))
    return any(map(refuses_dates, errors)) or any(map(refuses_dates, lines))


def certificate_notes(evidence: Evidence) -> list[str]:
    if not has_refused_dates(evidence):
        return []
    remedies = []
    if any(fault.fault == "skew" for fault in evidence.header.faults):
        remedies.append("if a skew has caused that, make one that begins earlier and ends later")
    remedies.append("if it has expired, renew it")
    if evidence.header.backend == "sim":
        remedies.append("if it is new, put a PEM copy beside the subject file, where the simulator finds its dates")
    return ["; ".join([REFUSED, *remedies])]
