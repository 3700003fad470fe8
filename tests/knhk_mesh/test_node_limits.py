"""The limits of nodes and the quiet end of a load, which campaigns set so that quotas fill and lost messages show."""

import msgspec
import pytest
from nacl.signing import SigningKey

from harness.backends.real.configuration import make_credentials, write_configuration
from harness.backends.simulator.reference_mesh import node_config
from harness.plan.campaign import Campaign, Cluster, Load, NodeLimits, WorkloadSpec
from harness.plan.compiler import compile_campaign
from harness.plan.limits import QUOTA_SHARE
from harness.support.errors import BadInput
from knhk_mesh.formats.commits import WIRE_BYTES_MAX
from knhk_mesh.peer_registry.registry import PeerRegistry
from knhk_mesh.security.validator import FRAMES_BURST, ByzantineValidator
from knhk_mesh.settings import read_settings

CAMPAIGN = Campaign(
    name="small",
    shows="Small.",
    cluster=Cluster(
        nodes=2, limits=NodeLimits(pending_commits=3, pending_bytes=60_000, requests_waiting=5, quota_share=0.25)
    ),
    load=Load(duration_s=4.0, quiet_s=1.0),
    workloads=(WorkloadSpec(type="gset"),),
)
PLAN = compile_campaign(CAMPAIGN, 1, source="small")


def test_real_and_simulated_nodes_have_the_limits_of_the_campaign(tmp_path):
    nodes = [make_credentials() for _ in range(2)]
    path = write_configuration(
        tmp_path, PLAN.cluster, 0, nodes, network="n", listen="127.0.0.1:7000", control="127.0.0.1:7001",
        peer_addresses={1: "127.0.0.1:8000"}, authority=SigningKey.generate(),
    )  # fmt: skip
    agents = [bytes.fromhex(one.agent) for one in nodes]
    for config in (read_settings(path).config, node_config(PLAN.cluster, agents, 0)):
        assert (config.pending_commits_max, config.pending_bytes_max) == (3, 60_000)
        assert (config.requests_waiting_max, config.quota_share) == (5, 0.25)


def test_a_share_of_the_quota_is_a_share_of_the_frames():
    registry = PeerRegistry(bytes(32), random=None, dial_backoff_max_ns=1)
    validator = ByzantineValidator(registry, frame_bytes_max=65536, quota_share=0.25)
    assert validator._frames.available(0, bytes(32)) == FRAMES_BURST // 4


def test_the_least_share_has_room_for_the_largest_commit():
    registry = PeerRegistry(bytes(32), random=None, dial_backoff_max_ns=1)
    validator = ByzantineValidator(registry, frame_bytes_max=65536, quota_share=QUOTA_SHARE.ge)
    assert validator.room_to_answer(0, bytes(32)) >= WIRE_BYTES_MAX


def test_no_client_begins_anything_in_the_quiet_end():
    last = {one.action == "digest": one.at_ns for one in PLAN.operations}
    assert 2.5e9 < last[False] < 3e9 and last[True] > 3e9


def test_a_load_that_is_quiet_from_the_beginning_is_refused():
    silent = msgspec.structs.replace(CAMPAIGN, load=Load(duration_s=4.0, quiet_s=4.0))
    with pytest.raises(BadInput, match=r"^small: load.quiet_s: is the whole load"):
        compile_campaign(silent, 1, source="small")
