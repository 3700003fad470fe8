"""The transport's pings follow the rounds of the node."""

import pytest

from knhk_mesh.config import NodeConfig
from knhk_mesh.process.parts import transport_config
from knhk_mesh.transport import MILLISECOND, TransportConfig


@pytest.mark.parametrize(
    ("gossip_ms", "probe_ms", "ping_ms"), [(100, 200, 250), (1, 0, 250), (200, 400, 400), (60_000, 200, 500)]
)
def test_slow_rounds_give_fewer_pings_and_the_same_timeout(gossip_ms, probe_ms, ping_ms):
    intervals = {"gossip_interval_ns": gossip_ms * MILLISECOND, "probe_interval_ns": probe_ms * MILLISECOND}
    config = transport_config(NodeConfig(network="n", peers=(), faulty=0, **intervals))
    assert config == TransportConfig(ping_interval_ns=ping_ms * MILLISECOND)
