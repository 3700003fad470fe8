"""Makes the settings of a node from the arguments of `Mesh`.

A mesh has an authority, whose key admits members and signs the roster.  Here that key comes from a secret that all
nodes share.  So each node signs its own admission and its own copy of the roster, and no files must be handed out.
"""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Iterable
from os import PathLike
from pathlib import Path
from typing import Literal

from knhk_mesh.admission import admit
from knhk_mesh.config import DiscoveryConfig, NodeConfig, PeerConfig
from knhk_mesh.errors import ConfigError
from knhk_mesh.formats.certificates import Roster, sign_roster
from knhk_mesh.formats.commits import network_id
from knhk_mesh.identity import UNKNOWN_AGENT, AgentId, Signer
from knhk_mesh.process.keys import folder_id, kept_seed, user_secret
from knhk_mesh.process.partition_log import LOGGER, node_name
from knhk_mesh.process.secret import CHARACTERS_MIN, RECIPE, authority_of, looks_random
from knhk_mesh.quorum.epoch_change import FIRST_EPOCH
from knhk_mesh.settings import COLLECTOR_URL, Settings, TelemetryTable, check_address, check_advertised
from knhk_mesh.transport.carrier import split_address

NETWORK = "knhk"
EPOCH_MAX = 2**63


def settings_of(
    *,
    listen: str,
    data: str | PathLike[str],
    seeds: Iterable[str],
    secret: str | None,
    advertise: str | None,
    voters: Iterable[str],
    transport: Literal["quic", "tcp"],
    epoch: int = FIRST_EPOCH,
    strategy: str = "random",
    fanout: int = 5,
    region: str = "",
    gate_local_writes: bool = False,
    telemetry: str | None = None,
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
    if type(epoch) is not int or not FIRST_EPOCH <= epoch <= EPOCH_MAX:
        raise ConfigError(f"epoch: is an integer from {FIRST_EPOCH} to 2^63, not {epoch!r}")
    _check_type("fanout", fanout, int, "an integer")
    _check_type("region", region, str, "a string")
    _check_type("gate_local_writes", gate_local_writes, bool, "True or False")
    if gate_local_writes and not voter_ids:
        raise ConfigError("gate_local_writes: needs voters, because only a voter knows whether it reaches a quorum")
    if strategy == "region" and not region:
        raise ConfigError('region: is needed by the strategy "region"')
    telemetry_table = _telemetry(telemetry)
    if not isinstance(data, (str, PathLike)):
        raise ConfigError(f"data: is the path of a directory, not {data!r}")

    folder = Path(data).absolute()
    seed = kept_seed(folder)
    own_id = Signer(seed).agent_id
    roster = _roster(authority, voter_ids, own_id, epoch) if voter_ids else None
    discovery = DiscoveryConfig(
        admission=admit(authority, network_id(NETWORK), own_id),
        advertise=advertise,
        seeds=tuple(PeerConfig(UNKNOWN_AGENT, address) for address in addresses if address not in (listen, advertise)),
        authority=authority,
    )
    config = NodeConfig(
        network=NETWORK,
        peers=tuple(PeerConfig(voter, "") for voter in voter_ids if voter != own_id),
        faulty=roster.faulty if roster is not None else 0,
        roster=roster,
        discovery=discovery,
        strategy=strategy,
        fanout=fanout,
        region=region,
        gate_local_writes=gate_local_writes,
        folder_id=folder_id(folder),
    )
    if secret is not None and not looks_random(secret):
        message = "%s: the secret looks weak, and guesses can be tried offline; make a random one with: %s"
        LOGGER.warning(message, node_name(own_id), RECIPE)
    return Settings(
        config=config,
        seed=seed,
        token="",
        data=folder,
        transport=transport,
        listen=listen,
        control="",
        telemetry=telemetry_table,
        has_user_secret=secret is None,
    )


def _check_type(place: str, given: object, kind: type, expected: str) -> None:
    if not isinstance(given, kind):
        raise ConfigError(f"{place}: is {expected}, not {given!r}")


def _telemetry(given: object) -> TelemetryTable | None:
    if given is None:
        return None
    if given == "otlp":
        return TelemetryTable(export="otlp")
    if given == "console":
        return TelemetryTable(export="console")
    if isinstance(given, str) and re.match(COLLECTOR_URL, given):
        return TelemetryTable(export="otlp", endpoint=given)
    raise ConfigError(
        f'telemetry: is the URL of a collector, as "http://host:4318", "otlp" or "console", not {given!r}'
    )


def _check_address(place: str, address: object) -> None:
    if not isinstance(address, str):
        raise ConfigError(f'{place}: is a string such as "127.0.0.1:7001", not {address!r}')
    if "," in address:
        raise ConfigError(f"{place}: is one address, not {address!r}")
    check_address(place, address, port_min=1)


def _strings(place: str, given: Iterable[str]) -> list[str]:
    if isinstance(given, (str, bytes)) or not isinstance(given, Iterable):
        raise ConfigError(f"{place}: is a list of strings, not {given!r}")
    return list(given)


def _authority(secret: str | None, listen: str) -> Signer:
    """Without a secret, the node takes that of its user.  Other machines lack it, so that suits only loopback."""
    if secret is None:
        if not _is_loopback(split_address(listen)[0]):
            raise ConfigError(f"secret: is needed, because other machines can reach {listen}; give all nodes the same")
        secret = user_secret()
    elif not isinstance(secret, str) or len(secret) < CHARACTERS_MIN:
        raise ConfigError(
            f"secret: is a random string of at least {CHARACTERS_MIN} characters; make one with: {RECIPE}"
        )
    return authority_of(secret)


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


def _roster(authority: Signer, voters: list[AgentId], own_id: AgentId, epoch: int) -> Roster:
    if own_id not in voters:
        raise ConfigError(f"voters: do not name this node, {own_id.hex()}; a node that does not vote gets no voters")
    faulty = (len(voters) - 1) // 3
    return sign_roster(authority, network=network_id(NETWORK), epoch=epoch, faulty=faulty, members=voters)
