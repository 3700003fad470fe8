"""Writes the files that a node reads when it starts: node.toml, its secret key and its API token.

The backends call `write_configuration` for each node that follows the *node contract*.  That document,
docs/reference/node-contract.md, describes each file and key.

Each run has its own *authority*, a key that all its nodes trust.  If the campaign needs them, the authority signs:

    the roster      the fixed list of members, from which the nodes count their quorums
    an admission    for one node, the permission to join a cluster whose nodes discover each other through seed nodes
"""

from __future__ import annotations

import os
import secrets
import struct
from collections.abc import Sequence
from hashlib import blake2b
from pathlib import Path
from typing import Any

import msgspec
from nacl.signing import SigningKey

from harness.plan.bounds import EPOCH
from harness.plan.campaign import NodeLimits
from harness.plan.plan import PlannedCluster

ROSTER_DOMAIN = b"knhk.roster.v1"
ADMISSION_DOMAIN = b"knhk.admit.v1"
"""Each signed message begins with its domain, so that a signature is valid for only one purpose."""
CONFIG = "node.toml"
"""The name of a node's configuration file."""
CLOCK = "node.clock"
"""The name of the file with the offset of a node's wall clock."""
DATA = "data"
"""The name of a node's data directory."""
TELEMETRY_INTERVAL_MS = 1000


class NodeCredentials(msgspec.Struct, frozen=True):
    """The identity and the secrets of one node."""

    agent: str
    """The node's id, which is its public key in hex."""
    seed: str
    """The seed of its secret key, in hex."""
    token: str
    """The bearer token of its control API."""


def make_credentials() -> NodeCredentials:
    """Make a new key and a new token for one node of one run."""
    key = SigningKey.generate()
    return NodeCredentials(agent=bytes(key.verify_key).hex(), seed=bytes(key).hex(), token=secrets.token_urlsafe(32))


def write_configuration(
    directory: Path,
    cluster: PlannedCluster,
    number: int,
    nodes: Sequence[NodeCredentials],
    *,
    network: str,
    listen: str,
    control: str,
    peer_addresses: dict[int, str],
    authority: SigningKey,
    data: str = DATA,
    collector: str = "",
    advertised: Sequence[str] = (),
    extra_keys: dict[str, Any] | None = None,
) -> Path:
    """Write the files of node `number` into `directory`, and return the path of its configuration.

    `network` is the cluster's name.  The node listens for its peers on `listen`, and for the harness on `control`.  It
    dials each peer at its entry in `peer_addresses`, which may be a proxy.

    `collector` is the URL for telemetry, if nodes export it.  If the cluster has seed nodes, `advertised` has the
    address that each node announces to its peers.  `extra_keys` are added to the configuration, unless their value is
    None.
    """
    own = nodes[number]
    write_secret(directory / "node.key", own.seed)
    write_secret(directory / "node.token", own.token)
    config: dict[str, Any] = {
        "network": network,
        "agent": own.agent,
        "key": "node.key",
        "token": "node.token",
        "data": data,
        "transport": cluster.transport,
        "listen": listen,
        "control": control,
        "faulty": cluster.faulty,
        "region": cluster.regions[number],
        "gossip": {
            "fanout": cluster.fanout,
            "interval_ms": cluster.gossip_interval_ns / 1e6,
            "strategy": cluster.strategy,
            "frame_bytes_max": cluster.frame_bytes_max,
        },
        "peers": [
            {"agent": nodes[peer].agent, "address": address, "region": cluster.regions[peer]}
            for peer, address in sorted(peer_addresses.items())
        ],
    }
    if cluster.seeds:
        admission = struct.pack(">16s32s32s", ADMISSION_DOMAIN, _network_id(network), bytes.fromhex(own.agent))
        config["discovery"] = {
            "authority": bytes(authority.verify_key).hex(),
            "admission": authority.sign(admission).signature.hex(),
            "advertise": advertised[number],
            "seeds": [
                {"agent": nodes[seed].agent, "address": advertised[seed]} for seed in cluster.seeds if seed != number
            ],
            "via": {advertised[peer]: address for peer, address in sorted(peer_addresses.items())},
        }
        # The node must discover its peers' addresses.  Only a roster needs their ids in advance.
        voters = config["peers"] if cluster.roster else []
        config["peers"] = [{"agent": voter["agent"], "region": voter["region"]} for voter in voters]
    config |= {key: value for key, value in (extra_keys or {}).items() if value is not None}
    observe = [signal for signal in cluster.observe if signal != "telemetry"]
    if observe:
        config["observe"] = observe
    if collector:
        config["telemetry"] = {"endpoint": f"{collector}/{own.agent}", "interval_ms": TELEMETRY_INTERVAL_MS}
    if cluster.roster or cluster.strategy != "random":
        config["probes"] = {"interval_ms": cluster.probe_interval_ns / 1e6, "misses": cluster.probe_misses}
    if cluster.limits != NodeLimits():
        config["limits"] = msgspec.to_builtins(cluster.limits)
    if cluster.roster:
        members = [node.agent for node in nodes]
        config["roster"] = {**signed_roster(authority, network, cluster.faulty, members)}
        config["roster"]["gate_local_writes"] = cluster.gate_local_writes
    path = directory / CONFIG
    path.write_bytes(_encode_toml(config))
    return path


def write_clock(directory: Path, offset_ns: int) -> None:
    """Write the offset of the node's wall clock.  It has its own file, because a node may reject unknown TOML keys."""
    (directory / CLOCK).write_text(f"{offset_ns}\n")


def signed_roster(authority: SigningKey, network: str, faulty: int, members: Sequence[str]) -> dict[str, Any]:
    """Sign the list of `members` (ids in hex).  Return its epoch, the authority's public key and the signature."""
    ordered = sorted(bytes.fromhex(member) for member in members)
    head = struct.pack(">16s32sQII", ROSTER_DOMAIN, _network_id(network), EPOCH, faulty, len(ordered))
    signature = authority.sign(head + b"".join(ordered)).signature
    return {"epoch": EPOCH, "authority": bytes(authority.verify_key).hex(), "signature": signature.hex()}


def _network_id(network: str) -> bytes:
    return blake2b(network.encode(), digest_size=32, person=b"knhk.network").digest()


def write_secret(path: Path, text: str) -> None:
    """Write a file that only its owner can read, also while it is being written."""
    with os.fdopen(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "w") as file:
        file.write(text + "\n")


def _encode_toml(table: dict[str, object]) -> bytes:
    import tomli_w

    return tomli_w.dumps(table).encode()
