"""Makes the settings of a node from the arguments of `Mesh`.

A mesh has an authority, whose key admits members and signs the roster.  Here that key comes from a secret that all
nodes share.  So each node signs its own admission and its own copy of the roster, and no files must be handed out.
"""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Iterable
from hashlib import blake2b
from pathlib import Path
from typing import Literal

from knhk_mesh.admission import admit
from knhk_mesh.config import DiscoveryConfig, NodeConfig, PeerConfig
from knhk_mesh.errors import ConfigError
from knhk_mesh.formats.certificates import Roster, sign_roster
from knhk_mesh.formats.commits import network_id
from knhk_mesh.identity import SEED_BYTES, UNKNOWN_AGENT, AgentId, Signer
from knhk_mesh.process.keys import kept_seed
from knhk_mesh.settings import Settings, check_address, check_advertised
from knhk_mesh.transport.carrier import split_address

NETWORK = "knhk"
SECRET_CHARACTERS_MIN = 16


def settings_of(
    *,
    listen: str,
    data: Path,
    seeds: Iterable[str],
    secret: str | None,
    advertise: str | None,
    voters: Iterable[str],
    transport: Literal["quic", "tcp"],
) -> Settings:
    """Check the arguments, and read or make the key.  Raises ConfigError with the argument's name, and StorageError."""
    if transport not in ("quic", "tcp"):
        raise ConfigError(f'transport: is "quic" or "tcp", not {transport!r}')
    _check_address("listen", listen)
    if advertise is None:
        advertise = listen
    _check_address("advertise", advertise)
    check_advertised("advertise", advertise)
    addresses = _strings("seeds", seeds)
    for number, address in enumerate(addresses):
        _check_address(f"seeds[{number}]", address)
    authority = _authority(secret, listen)
    voter_ids = _voter_ids(voters)

    seed = kept_seed(data)
    own_id = Signer(seed).agent_id
    roster = _roster(authority, voter_ids, own_id) if voter_ids else None
    discovery = DiscoveryConfig(
        admission=admit(authority, network_id(NETWORK), own_id),
        advertise=advertise,
        seeds=tuple(PeerConfig(UNKNOWN_AGENT, address) for address in addresses if address not in (listen, advertise)),
    )
    config = NodeConfig(
        network=NETWORK,
        peers=tuple(PeerConfig(voter, "") for voter in voter_ids if voter != own_id),
        faulty=roster.faulty if roster is not None else 0,
        roster=roster,
        discovery=discovery,
    )
    return Settings(config=config, seed=seed, token="", data=data, transport=transport, listen=listen, control="")


def _check_address(place: str, address: object) -> None:
    if not isinstance(address, str):
        raise ConfigError(f'{place}: is a string such as "127.0.0.1:7001", not {address!r}')
    check_address(place, address, port_min=1)


def _strings(place: str, given: Iterable[str]) -> list[str]:
    if isinstance(given, (str, bytes)) or not isinstance(given, Iterable):
        raise ConfigError(f"{place}: is a list of strings, not {given!r}")
    return list(given)


def _authority(secret: str | None, listen: str) -> Signer:
    """Without a secret, any program can compute the key.  So only programs of this machine may reach the node."""
    if secret is None:
        if not _is_loopback(split_address(listen)[0]):
            raise ConfigError(f"secret: is needed, because other machines can reach {listen}; give all nodes the same")
        secret = ""
    elif not isinstance(secret, str) or len(secret) < SECRET_CHARACTERS_MIN:
        raise ConfigError(f"secret: is a random string of at least {SECRET_CHARACTERS_MIN} characters")
    encoded = secret.encode(errors="surrogatepass")
    return Signer(blake2b(encoded, digest_size=SEED_BYTES, person=b"knhk.secret").digest())


def _is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


def _voter_ids(voters: Iterable[str]) -> list[AgentId]:
    ids: list[AgentId] = []
    for number, voter in enumerate(_strings("voters", voters)):
        if not isinstance(voter, str) or not re.fullmatch("[0-9a-f]{64}", voter):
            raise ConfigError(f"voters[{number}]: {voter!r} is no id of 64 hexadecimal digits, as node_id() returns")
        if bytes.fromhex(voter) in ids:
            raise ConfigError(f"voters[{number}]: {voter} is named twice")
        ids.append(bytes.fromhex(voter))
    return ids


def _roster(authority: Signer, voters: list[AgentId], own_id: AgentId) -> Roster:
    if own_id not in voters:
        raise ConfigError(f"voters: do not name this node, {own_id.hex()}; a node that does not vote gets no voters")
    faulty = (len(voters) - 1) // 3
    return sign_roster(authority, network=network_id(NETWORK), epoch=1, faulty=faulty, members=voters)
