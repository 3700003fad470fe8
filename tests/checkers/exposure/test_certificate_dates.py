"""A failed run says so if a TLS library has refused a certificate for its dates."""

import pytest

from checkers.compose import check
from checkers.exposure.certificate_dates import REFUSED
from checkers.history import NodeEvent
from tests.checkers.histories import Book, header

NOT_YET = "x509: certificate has expired or is not yet valid"


@pytest.mark.parametrize(
    ("logged", "final", "validity", "has_note"),
    [
        (NOT_YET, [], "invalid", True),
        ("x509: certificate signed by unknown authority", [], "invalid", False),
        (NOT_YET, [1], "valid", False),
    ],
)
def test_only_a_failed_run_with_such_a_refusal_has_the_note(logged, final, validity, has_note):
    book = Book(header(checks=["durability"], s="gset"))
    book.add(0, 1)
    book.events.append(NodeEvent(node=0, name="log", monotonic=0, wall=0, t=book.at, data={"text": logged}))
    for phase in ("heal", "quiesce", "final"):
        book.phase(phase)
    book.finals(final)
    book.phase("done")
    verdict = check(book.history)
    assert verdict.validity == validity
    assert any(note.startswith(REFUSED) for note in verdict.notes) == has_note
