"""The checker `membership`, on histories of three nodes of which node 2 leaves."""

import pytest

from checkers.history import FaultEntry
from tests.checkers.histories import Book, header, the_anomaly

FAULTS = [
    FaultEntry("leave", "leave", True, nodes=(2,)),
    FaultEntry("kill", "kill", True, nodes=(1,)),
    FaultEntry("pause", "pause", True, nodes=(0,)),
    FaultEntry("cut", "cut", True, links=((2, 0),)),
]


def judged(steps):
    """A step is +fault, -fault, heal, wait (longer than the bound), or a view of node 0; "!" marks the final view."""
    book = Book(header(core=[0, 1], faults=FAULTS))
    for step in steps.split():
        if step[0] in "+-":
            book.fault(step[1:], "injected" if step[0] == "+" else "lifted")
        elif step == "heal":
            book.phase("heal")
        elif step == "wait":
            book.pass_ms(1001)
        else:
            book.end(book.begin("members", 0, "", final="!" in step), value=[f"0{node}" for node in step.strip("!")])
    book.end(book.begin("members", 1, "", final=True), value=["00", "01"])
    return book.judge("membership", within_s=1)


@pytest.mark.parametrize(
    ("steps", "expected"),
    [
        ("0 012 +leave 012 wait 01 heal 01!", "valid"),
        ("+leave +pause wait -pause 012 heal 01!", "valid"),
        ("+leave 01 +kill wait 0 -kill 01 heal 01!", "valid"),
        ("012 +cut +leave 01 -cut 012 heal 01!", "valid"),
        ("0 +leave 01 012 heal 01!", "valid"),
        ("+leave heal 01", "unknown"),
        ("+leave wait heal 0!", "unknown"),
        ("+leave heal 012!", "unknown"),
        ("019 +leave heal 01!", "stranger-member"),
        ("+leave -leave heal wait 012!", "dead-member"),
        ("+leave +kill wait 01 -kill heal 01!", "dead-member"),
        ("+leave +pause -pause wait 012 heal 01!", "dead-member"),
        ("012 +leave 01 012 heal 01!", "resurrected-member"),
        ("+leave heal wait 0!", "lost-member"),
        ("+leave heal wait 1!", "lost-member"),
    ],
)
def test_verdict(steps, expected):
    result = judged(steps)
    if expected in ("valid", "unknown"):
        assert result.validity == expected, result
    else:
        assert the_anomaly(result, expected).data["node"] == 0
