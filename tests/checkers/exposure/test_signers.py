"""A lie counts only if a peer could hear it, and a fault on TCP links only if the nodes use those links."""

import pytest

from checkers.exposure.exposure import UNCOUNTED
from checkers.exposure.lies import SENT_LIE
from tests.checkers.signed_histories import Mesh, between, fault

APART = fault("cut", "cut", links=between([0], [1, 2, 3]))


def exposure_of(kind, *, cut_ms, lies_ms=(), **proof):
    """Node 0 is Byzantine from 1000 to 3000 ms, and cut off during `cut_ms`."""
    mesh = Mesh(faults=[fault("f0", kind, 0, what=kind), APART], byzantine=[0], roster=False)
    mesh.phase("load")
    stages = [(1000, "f0", "injected"), (3000, "f0", "lifted"), (cut_ms[0], "cut", "injected")]
    for at_ms, name, stage in sorted([*stages, (cut_ms[1], "cut", "lifted")]):
        mesh.stage(name, stage, at_ms, **({"bites": 1} | proof if name == "f0" else {"bites": 1}))
    for at_ms in lies_ms:
        mesh.tell(0, SENT_LIE, at_ms=at_ms, fault="f0")
    mesh.phase("done")
    return mesh.judge("exposure", writes_min=0, reads_min=0)


def test_a_lie_that_a_peer_could_hear_has_taken_effect():
    assert exposure_of("signer", cut_ms=(500, 2000), lies_ms=[1500, 2500]).validity == "valid"


def test_lies_that_were_all_sent_behind_a_cut_have_not():
    found = exposure_of("signer", cut_ms=(500, 2000), lies_ms=[1500])
    assert (found.validity, found.notes) == ("unknown", ["required fault f0 (signer): had no visible effect"])


@pytest.mark.parametrize("kind", ["signer", "wrong-key", "byzantine"])
def test_a_node_that_is_cut_off_throughout_has_not_attacked(kind):
    found = exposure_of(kind, cut_ms=(500, 4000), lies_ms=[1500])
    assert found.notes == [f"required fault f0 ({kind}): node 0 reached no correct node while its fault lasted"]


def test_a_node_that_refuses_to_lie_is_quoted():
    found = exposure_of("signer", cut_ms=(4000, 5000), error="404: no such route")
    assert found.notes == ["required fault f0 (signer): the node sent no lie: 404: no such route"]


@pytest.mark.parametrize(("senders", "validity"), [((0, 1), "valid"), ((2, 3), "unknown")])
def test_a_cut_that_nobody_counts_needs_bytes_of_its_nodes_through_toxiproxy(senders, validity):
    mesh = Mesh(faults=[APART], roster=False)
    mesh.phase("load")
    mesh.stage("cut", "injected", 1000)
    mesh.stage("cut", "lifted", 2000, **{UNCOUNTED: 1})
    for node in senders:
        mesh.tell(node, "traffic", bytes=100)
    assert mesh.judge("exposure", writes_min=0, reads_min=0).validity == validity
