"""What each backend brings with it."""

import pytest

from harness.backends.kind import Finding
from harness.backends.registry import BACKENDS, has_virtual_time
from harness.diagnose.doctor import PACKAGES_THERE, PYTHON, SYSTEM, ready_lines

OK = [
    PYTHON,
    PACKAGES_THERE,
    SYSTEM,
    "processes",
    "sim servers",
    "UDP relay",
    "Toxiproxy",
    "Docker",
    "images",
    "control ports",
    "names",
    "namespaces",
    "runner",
    "compose",
    "virtual time",
]


def test_runs_repeat_exactly_in_the_simulator_alone() -> None:
    assert [name for name in [*BACKENDS, "one of a stored history"] if has_virtual_time(name)] == ["sim"]


@pytest.mark.parametrize(
    ("missing", "impossible"),
    [
        (None, []),
        (
            PYTHON,
            [
                "sim",
                "sim with a server",
                "sim with a Maelstrom program",
                "local with the node contract over QUIC",
                "local with the node contract over TCP",
                "local with an adapter",
                "docker",
                "docker with an adapter",
                "docker with a compose project",
            ],
        ),
        ("runner", ["docker with an adapter", "docker with a compose project"]),
        ("compose", ["docker with a compose project"]),
        ("Toxiproxy", ["local with the node contract over TCP"]),
        ("virtual time", ["sim with a server", "sim with a Maelstrom program"]),
        ("sim servers", ["sim with a server"]),
        ("images", ["docker"]),
        ("control ports", ["docker"]),
        ("names", ["docker with an adapter", "docker with a compose project"]),
    ],
)
def test_doctor_says_which_campaigns_the_findings_make_possible(missing: str | None, impossible: list[str]) -> None:
    told = list(ready_lines(Finding(what != missing, what, "") for what in OK))
    assert len(told) == 9
    assert [line for line in told if line.endswith("no")] == [f"campaigns on {way}: no" for way in impossible]
