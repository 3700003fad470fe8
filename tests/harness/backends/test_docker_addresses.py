"""A container has the same addresses after each start."""

from unittest.mock import MagicMock

from harness.backends.docker.addresses import Subnet
from harness.backends.docker.workshop import Workshop


def test_the_engine_does_not_choose_the_mac_addresses_of_a_node():
    client = MagicMock()
    workshop = Workshop(client)
    workshop.subnets = {"mesh": Subnet(30, 1), "control": Subnet(31, 255)}
    workshop.make_container("node2", "image", None, lambda subnet: subnet.node(2), "64m")
    in_mesh = client.api.create_endpoint_config.call_args.kwargs
    in_control = client.api.connect_container_to_network.call_args.kwargs
    assert in_mesh == {"ipv4_address": "172.30.1.12", "mac_address": "02:42:ac:1e:01:0c"}
    assert in_control == {"ipv4_address": "172.31.255.12", "mac_address": "02:42:ac:1f:ff:0c"}
