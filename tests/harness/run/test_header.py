"""The header and the plan in it say the same, or the history is no evidence."""

from functools import cache
from types import SimpleNamespace

import msgspec
import pytest

from checkers.compose import CHECKERS
from checkers.history import Header
from harness.backends.simulator.backend import SimulatorBackend
from harness.plan.bounds import Allowance
from harness.plan.bundled import bundled
from harness.plan.campaign import read_campaign
from harness.plan.compiler import compile_campaign
from harness.run.records.header import OFFERS, contradiction, header_for
from harness.subjects.subject import REFERENCE


@cache
def plan_of(campaign):
    return compile_campaign(read_campaign(bundled()[campaign]), 3, source="test")


def stored_header(plan, /, subject=REFERENCE, **changed):
    """As it is read again from a history."""
    made = header_for(plan, SimulatorBackend(plan), (), msgspec.to_builtins(plan), subject)
    return msgspec.json.decode(msgspec.json.encode(msgspec.structs.replace(made, **changed)), type=Header)


def header(of="equivocators", subject=REFERENCE, **changed):
    return stored_header(plan_of(of), subject, **changed)


def test_what_a_subject_does_not_offer_may_be_left_out():
    other = msgspec.structs.replace(REFERENCE, name="other", offers=())
    made = header(subject=other, backend="local")
    assert "visibility" in made.left_out and contradiction(made) is None
    assert contradiction(header(subject=other)) is not None, "in the simulator there is the reference mesh alone"


def test_ticks_are_left_out_by_name_where_nobody_tells_of_them():
    assert "takes no time" in header("ticks").left_out["ticks"]
    other = msgspec.structs.replace(REFERENCE, name="other", offers=("visibility", "work"))
    plan = compile_campaign(read_campaign(bundled()["ticks"]), 3, source="test")
    backend = SimpleNamespace(name="local", network_name="", allowance=Allowance(), agents=lambda: ["aa"] * 4)
    reason = "other does not offer ticks (the times of the phases of its work)"
    for subject, left_out in ((other, {"ticks": reason}), (REFERENCE, {})):
        made = header_for(plan, backend, (), msgspec.to_builtins(plan), subject)
        assert made.left_out == left_out and contradiction(made) is None
        assert ("ticks" in [check.name for check in made.checks]) == (not left_out)


def test_of_real_machines_the_bounds_of_time_are_not_known_here():
    made = header()
    slower = msgspec.structs.replace(made.quorum, detection_ns=made.quorum.detection_ns + 1)
    later = msgspec.structs.replace(made.deadline, total_ns=made.deadline.total_ns + 1)
    assert contradiction(header(backend="local", quorum=slower, deadline=later)) is None


def test_a_header_without_a_plan_has_nothing_to_contradict():
    assert contradiction(header(plan={}, core=[1])) is None


def altered(field):
    """A header with that field altered, as somebody would whom the truth does not suit."""
    made = header()
    kept = {
        "campaign": "baseline",
        "seed": 4,
        "faulty": 0,
        "core": made.core[1:],
        "objects": made.objects[1:],
        "faults": [],
        "checks": [check for check in made.checks if check.name != "quorum"],
        "left_out": {"quorum": "I would rather not"},
        "network": msgspec.structs.replace(made.network, loss=0.5),
        "deadline": msgspec.structs.replace(made.deadline, total_ns=1 << 60),
    }
    if field == "left_out":
        return header(left_out=kept[field], checks=kept["checks"]), "checks"
    if field in kept:
        return header(**{field: kept[field]}), field
    if field == "byzantine":
        first = msgspec.structs.replace(made.nodes[0], byzantine=True)
        return header(nodes=[first, *made.nodes[1:]]), "nodes"
    if field == "fewer nodes":
        return header(nodes=made.nodes[1:]), "nodes"
    if field == "no quorum":
        return header(quorum=None), "quorum"
    changed = {"detection_ns": 1 << 60, "recovery_ns": 1 << 60, "gated": True, "size": 1, "epoch": 9}
    return header(quorum=msgspec.structs.replace(made.quorum, **{field: changed[field]})), "quorum"


@pytest.mark.parametrize(
    "field",
    [
        "campaign", "seed", "faulty", "core", "objects", "faults", "checks", "left_out", "network", "deadline",
        "byzantine", "fewer nodes", "no quorum", "detection_ns", "recovery_ns", "gated", "size", "epoch",
    ],
)  # fmt: skip
def test_what_was_altered_is_named(field):
    made, named = altered(field)
    assert contradiction(made) == f"{named}: is not what the plan in this header says"


def test_a_plan_that_is_none_is_said():
    assert contradiction(header(plan={"campaign": 3})).startswith("plan: ")


def test_each_offer_that_a_checker_needs_is_explained():
    assert {checker.offers for checker in CHECKERS.values() if checker.offers} == set(OFFERS)
