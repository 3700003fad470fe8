"""A crash by EINTR names the fault that has stopped the process."""

import pytest

from checkers.compose import check
from checkers.history import FaultEntry, NodeEvent
from tests.checkers.histories import Book, header

EINTR = "exit code 101: epoll_wait: Interrupted system call (os error 4)"


@pytest.mark.parametrize(
    ("kind", "node", "error", "is_explained"),
    [
        ("slow-disk", 0, EINTR, True),
        ("pause", 0, "recv failed: EINTR", True),
        ("slow-disk", 1, EINTR, False),
        ("slow-disk", 0, "exit code 1: timeout", False),
        ("disk", 0, EINTR, False),
    ],
)
def test_only_such_a_crash_after_such_a_fault_gets_the_note(kind, node, error, is_explained):
    book = Book(header(checks=["crashes"], faults=[FaultEntry("f0", kind, False, nodes=(0,))]))
    book.fault("f0", "injected")
    book.fault("f0", "lifted", bites=1)
    book.pass_ms(1)
    book.events.append(
        NodeEvent(node=node, name="crashed", monotonic=book.at, wall=0, t=book.at, data={"error": error})
    )
    verdict = check(book.history)
    assert verdict.validity == "invalid"
    assert any(f"EINTR after the fault {kind}" in note for note in verdict.notes) == is_explained
