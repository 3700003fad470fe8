"""Writes the files that a node starts with: configuration, key and token.

docs/reference/node-contract.md describes them.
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
CONFIG = "node.toml"
CLOCK = "node.clock"
DATA = "data"
TELEMETRY_INTERVAL_MS = 1000


class NodeCredentials(msgspec.Struct, frozen=True):
    """A node's id (`agent`, its public key), the seed of its secret key, both in hex, and its control API's token."""

    agent: str
    seed: str
    token: str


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
    for_class: dict[str, Any] | None = None,
) -> Path:
    """Write the files of node `number` into `directory`, and return the path of its configuration.

    `authority` signs the roster, if the campaign has one.  `collector` is the URL for telemetry, if nodes export it.
    With seeds, `advertised` has the address that each node tells its peers.  `for_class` has keys for a class.
    """
    own = nodes[number]
    write_secret(directory / "node.key", own.seed)
    write_secret(directory / "node.token", own.token)
    table: dict[str, Any] = {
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
        table["discovery"] = {
            "authority": bytes(authority.verify_key).hex(),
            "admission": authority.sign(admission).signature.hex(),
            "advertise": advertised[number],
            "seeds": [
                {"agent": nodes[seed].agent, "address": advertised[seed]} for seed in cluster.seeds if seed != number
            ],
            "via": {advertised[peer]: address for peer, address in sorted(peer_addresses.items())},
        }
        voters = table["peers"] if cluster.roster else []
        table["peers"] = [{"agent": voter["agent"], "region": voter["region"]} for voter in voters]
    table |= {key: value for key, value in (for_class or {}).items() if value is not None}
    observe = [one for one in cluster.observe if one != "telemetry"]
    if observe:
        table["observe"] = observe
    if collector:
        table["telemetry"] = {"endpoint": f"{collector}/{own.agent}", "interval_ms": TELEMETRY_INTERVAL_MS}
    if cluster.roster or cluster.strategy != "random":
        table["probes"] = {"interval_ms": cluster.probe_interval_ns / 1e6, "misses": cluster.probe_misses}
    if cluster.limits != NodeLimits():
        table["limits"] = msgspec.to_builtins(cluster.limits)
    if cluster.roster:
        members = [files.agent for files in nodes]
        table["roster"] = {**signed_roster(authority, network, cluster.faulty, members)}
        table["roster"]["gate_local_writes"] = cluster.gate_local_writes
    path = directory / CONFIG
    path.write_bytes(_toml(table))
    return path


def write_clock(directory: Path, offset_ns: int) -> None:
    """Write the clock file.  The offset is not in the configuration, because a node may refuse unknown keys."""
    (directory / CLOCK).write_text(f"{offset_ns}\n")


def signed_roster(authority: SigningKey, network: str, faulty: int, members: Sequence[str]) -> dict[str, Any]:
    """Sign the roster of `members` (hex).  Return its epoch, its authority's public key and the signature."""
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


def _toml(table: dict[str, object]) -> bytes:
    import tomli_w

    return tomli_w.dumps(table).encode()
