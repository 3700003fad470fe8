"""A twin shares the key and the past of its node, and talks only with its own side."""

from itertools import product

import pytest

from harness.backends.real.relay_network import reached_instance
from harness.plan.campaign import parse_campaign
from harness.plan.compiler import compile_campaign
from harness.run.execution import execute
from tests.faults.relays import needs_toxiproxy
from tests.harness.backends.docker_here import needs_docker
from tests.harness.backends.test_real_churn import anomalies, proofs

CAMPAIGN = """
name = "x"
shows = "twins"
cluster = { nodes = 4, deadline_s = 30, transports = ["quic", "tcp"] }
workloads = [{ type = "gset", rate = 20 }]
faults = [{ fault = "twins", nodes = [0], side = [2] }]
"""


def test_two_twins_form_one_side_and_their_originals_the_other() -> None:
    sides = {0: frozenset({2}), 1: frozenset({2})}
    peers: dict[int, set[int]] = {instance: set() for instance in range(6)}
    for source, target in product(range(6), range(4)):
        if source % 4 != target and (instance := reached_instance(source, target, sides, 4)) is not None:
            peers[source].add(instance)
    assert peers == {0: {1, 3}, 1: {0, 3}, 2: {3, 4, 5}, 3: {0, 1, 2}, 4: {2, 5}, 5: {2, 4}}


def run_until_the_twin_has_writes(backend, transport):
    """The load begins while the twin starts.  On a busy machine it may end before, so a longer load follows."""
    for seconds in (10, 40, 120):
        campaign = parse_campaign(f"{CAMPAIGN}load.duration_s = {seconds}".encode(), source="x")
        result = execute(compile_campaign(campaign, 0, source="x", transport=transport), backend=backend)
        assert not anomalies(result)
        if proofs(result)["twins"]["writes_each"]:
            break
    return result


@pytest.mark.parametrize(
    ("backend", "transport"),
    [
        pytest.param("local", "tcp", marks=needs_toxiproxy),
        pytest.param("docker", "quic", marks=needs_docker),
    ],
)
def test_both_instances_write_under_one_key_and_the_mesh_converges(backend, transport) -> None:
    result = run_until_the_twin_has_writes(backend, transport)
    proof, evidence = proofs(result)["twins"], result.evidence
    assert proof["bit"] == 1 and proof["writes_each"] > 0
    ours = [commit for commit in evidence.commits if commit.author == evidence.header.nodes[0].agent]
    kept = evidence.commits.past(next(op for op in evidence.ops("read", outcome="ok") if op.final).complete.visible)
    assert len({commit.chain for commit in ours if commit.id in kept and commit.data["operations"]}) == 2


@needs_toxiproxy
def test_the_relay_follows_the_scenes_and_the_mesh_converges() -> None:
    text = CAMPAIGN.replace("side = [2]", "side = [2], duration_s = 6, scene_s = 0.4") + "load.duration_s = 7"
    plan = compile_campaign(parse_campaign(text.encode(), source="x"), 0, source="x", transport="tcp")
    result = execute(plan, backend="local")
    assert not anomalies(result)
    assert proofs(result)["twins"]["bit"] == 1
