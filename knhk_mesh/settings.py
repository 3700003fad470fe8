"""Reads the configuration file of a node, a TOML file that docs/reference/node-contract.md describes.

Every error is one ConfigError that names the file and the place.  A file with a secret is refused if others than its
owner have access to it.
"""

from __future__ import annotations

import re
import stat
from pathlib import Path
from typing import Annotated, Literal

import msgspec

from knhk_mesh.admission import Admission
from knhk_mesh.config import MILLISECOND, DiscoveryConfig, NodeConfig, PeerConfig
from knhk_mesh.errors import ConfigError, one_line
from knhk_mesh.formats.certificates import Roster
from knhk_mesh.formats.commits import network_id
from knhk_mesh.identity import AGENT_ID_BYTES, SEED_BYTES, Signer
from knhk_mesh.transport.carrier import split_address

TOKEN_CHARACTERS_MIN = 16
SECRET_BYTES_MAX = 4096
FILE_BYTES_MAX = 1 << 20
COLLECTOR_URL = r"https?://[^/]+"
_DEEP_KEY = re.compile(rb"""(?:\.[ \t]*+(?:[\w-]++|"(?:[^"\\\n]|\\.)*+"|'[^'\n]*+')[ \t]*+){100}""")
"""A dotted key with too many parts.  The parser's memory grows with the square of their number."""
_PLACE = re.compile(r" - at `(?:key in )?\$\.?(.*)`$")

Hex32 = Annotated[str, msgspec.Meta(pattern=r"^[0-9a-f]{64}\Z")]
Hex64 = Annotated[str, msgspec.Meta(pattern=r"^[0-9a-f]{128}\Z")]
Address = Annotated[str, msgspec.Meta(pattern=r"^.+:[0-9]{1,5}\Z")]


class _Table(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """A TOML table.  Unknown keys are errors."""


class GossipTable(_Table, frozen=True):
    """The table [gossip] of the file: how commits spread.  All keys are optional."""

    fanout: int = 5
    interval_ms: float = 100.0
    strategy: str = "random"
    frame_bytes_max: int = 64 * 1024


class RosterTable(_Table, frozen=True):
    """[roster]: the authority's signature over the members, which are this node and its peers.

    With a roster the node can make certificates.  With `gate_local_writes` it refuses all writes, not only stable ones,
    while it cannot reach a quorum or has not caught up with it.
    """

    epoch: int
    authority: Hex32
    signature: Hex64
    gate_local_writes: bool = False


class ProbesTable(_Table, frozen=True):
    """The table [probes] of the file: how the node detects that it is cut off.  All keys are optional."""

    interval_ms: float = 200.0
    misses: int = 4


class LimitsTable(_Table, frozen=True):
    """The table [limits] of the file: how much may wait, and how much peers may send.  All keys are optional."""

    pending_commits: int = 4096
    pending_bytes: int = 8 * 1024 * 1024
    requests_waiting: int = 1024
    quota_share: float = 1.0


class TelemetryTable(_Table, frozen=True):
    """The table [telemetry] of the file: where metrics and traces are sent.  Without it a node exports nothing.

    `endpoint` is the base URL of an OTLP/HTTP collector.  Missing values come from the SDK's environment variables.
    "memory" is for callers in the same process.
    """

    export: Literal["otlp", "console", "memory"] = "otlp"
    endpoint: str = ""
    interval_ms: Annotated[float, msgspec.Meta(ge=10, le=3_600_000)] | None = None


class PeerTable(_Table, frozen=True):
    """[[peers]]: one other member and its address.  With [discovery] the address is optional."""

    agent: Hex32
    address: Address = ""
    region: str = ""


class DiscoveryTable(_Table, frozen=True):
    """[discovery]: this node's admission, and how it finds its peers.  docs/reference/node-contract.md has the keys."""

    authority: Hex32
    admission: Hex64
    advertise: Address = ""
    seeds: tuple[PeerTable, ...] = ()
    via: dict[str, Address] = {}


class NodeFile(_Table, frozen=True):
    """The whole configuration file of a node, decoded."""

    network: str
    agent: Hex32
    key: str
    data: str
    listen: Address
    token: str = ""
    control: Address = ""
    transport: Literal["quic", "tcp"] = "quic"
    faulty: int = 0
    region: str = ""
    observe: tuple[str, ...] = ()
    gossip: GossipTable = GossipTable()
    probes: ProbesTable = ProbesTable()
    limits: LimitsTable = LimitsTable()
    roster: RosterTable | None = None
    telemetry: TelemetryTable | None = None
    peers: tuple[PeerTable, ...] = ()
    discovery: DiscoveryTable | None = None


class Settings(msgspec.Struct, frozen=True):
    """The settings of a node.  `seed` is the private key's 32 bytes.  `data` is a directory.

    `token` and `control` are those of the control API.  An embedded node has none, so they may be empty.
    `has_user_secret` says that an embedded node was given no secret, and has that of its user.
    """

    config: NodeConfig
    seed: bytes
    token: str
    data: Path
    transport: Literal["quic", "tcp"]
    listen: str
    control: str
    telemetry: TelemetryTable | None = None
    clock_file: Path | None = None
    via: dict[str, str] = {}
    has_user_secret: bool = False


def read_settings(path: Path, *, control: bool = True) -> Settings:
    """The settings in the file at `path`.  Raises ConfigError, one line with file and place.

    Without `control`, the keys of the control API are ignored.
    """
    try:
        file = _decoded(path)
        settings = _settings(file, path.parent)
        return _with_control(settings, file, path.parent) if control else settings
    except ConfigError as error:
        raise ConfigError(one_line(f"{path}: {error}")) from None


def _decoded(path: Path) -> NodeFile:
    try:
        with path.open("rb") as file:
            text = file.read(FILE_BYTES_MAX + 1)
        if len(text) > FILE_BYTES_MAX:
            raise ConfigError(f"is larger than the limit of {FILE_BYTES_MAX >> 20} MiB")
        if _DEEP_KEY.search(text):
            raise ConfigError("has a key of more than 100 parts")
        return msgspec.toml.decode(text.decode("utf-8-sig"), type=NodeFile)
    except OSError as error:
        raise ConfigError(f"cannot be read: {error.strerror}") from None
    except msgspec.ValidationError as error:
        message = one_line(str(error))
        found = _PLACE.search(message)
        place, problem = (f"{found.group(1)}: ", message[: found.start()]) if found else ("", message)
        raise ConfigError(f"{place}{problem}") from None
    # ValueError: invalid UTF-8, or a number with too many digits
    except (msgspec.DecodeError, ValueError, RecursionError) as error:
        raise ConfigError(f"is not TOML: {error}") from None


def _settings(file: NodeFile, base: Path) -> Settings:
    for place, name in [("key", file.key), ("token", file.token), ("data", file.data)]:
        if "\0" in name:
            raise ConfigError(f"{place}: no path has a NUL in it")
    seed = read_seed(base / file.key)
    if Signer(seed).agent_id.hex() != file.agent:
        raise ConfigError(f"agent: is not the public key of {base / file.key}")
    if any(peer.agent == file.agent for peer in file.peers):
        raise ConfigError("peers: name this node itself")
    check_address("listen", file.listen)
    for number, peer in enumerate(file.peers):
        if peer.address or file.discovery is None:
            check_address(f"peers[{number}].address", peer.address, port_min=1)
    gossip = file.gossip
    if not 1 <= gossip.interval_ms <= 60_000:
        raise ConfigError("gossip.interval_ms: is not in 1 .. 60000")
    if not 1 <= file.probes.interval_ms <= 60_000:
        raise ConfigError("probes.interval_ms: is not in 1 .. 60000")
    if file.telemetry is not None and file.telemetry.endpoint and not re.match(COLLECTOR_URL, file.telemetry.endpoint):
        raise ConfigError(f"telemetry.endpoint: {file.telemetry.endpoint} is no URL of a collector, http://host:port")
    config = NodeConfig(
        network=file.network,
        peers=tuple(PeerConfig(bytes.fromhex(peer.agent), peer.address, peer.region) for peer in file.peers),
        faulty=file.faulty,
        region=file.region,
        fanout=gossip.fanout,
        strategy=gossip.strategy,
        gossip_interval_ns=int(gossip.interval_ms * MILLISECOND),
        frame_bytes_max=gossip.frame_bytes_max,
        pending_commits_max=file.limits.pending_commits,
        pending_bytes_max=file.limits.pending_bytes,
        requests_waiting_max=file.limits.requests_waiting,
        quota_share=file.limits.quota_share,
        probe_interval_ns=int(file.probes.interval_ms * MILLISECOND),
        probe_misses=file.probes.misses,
        observe=file.observe,
        roster=_roster(file),
        discovery=_discovery(file),
        gate_local_writes=file.roster is not None and file.roster.gate_local_writes,
    )
    return Settings(
        config=config,
        seed=seed,
        token="",
        data=base / file.data,
        transport=file.transport,
        listen=file.listen,
        control="",
        telemetry=file.telemetry,
        clock_file=base / "node.clock",
        via=file.discovery.via if file.discovery is not None else {},
    )


def _with_control(settings: Settings, file: NodeFile, base: Path) -> Settings:
    check_address("control", file.control)
    if not file.token:
        raise ConfigError("token: is missing; name the file with the token of the control API")
    return msgspec.structs.replace(settings, control=file.control, token=read_token(base / file.token))


def _discovery(file: NodeFile) -> DiscoveryConfig | None:
    table = file.discovery
    if table is None:
        return None
    admission = Admission(network_id(file.network), bytes.fromhex(table.authority), bytes.fromhex(table.admission))
    if not admission.admits(bytes.fromhex(file.agent), admission.signature):
        raise ConfigError(
            f'discovery.admission: is not the authority\'s signature for this agent and the network "{file.network}"'
        )
    advertise = table.advertise or file.listen
    check_advertised("discovery.advertise", advertise)
    for number, seed in enumerate(table.seeds):
        check_address(f"discovery.seeds[{number}].address", seed.address, port_min=1)
    for advertised, dialled in table.via.items():
        check_address("discovery.via", advertised, port_min=1)
        check_address(f'discovery.via."{advertised}"', dialled, port_min=1)
    seeds = tuple(PeerConfig(bytes.fromhex(seed.agent), seed.address) for seed in table.seeds)
    return DiscoveryConfig(admission, advertise, seeds)


def _roster(file: NodeFile) -> Roster | None:
    """The roster of this node and its peers, or None if the file has none.  NodeConfig checks its signature."""
    table = file.roster
    if table is None:
        return None
    if not 0 <= table.epoch < 1 << 64:
        raise ConfigError("roster.epoch: is not in 0 .. 2^64 - 1")
    members = sorted(bytes.fromhex(agent) for agent in (file.agent, *(peer.agent for peer in file.peers)))
    return Roster(
        network=network_id(file.network),
        epoch=table.epoch,
        faulty=file.faulty,
        members=tuple(members),
        authority=bytes.fromhex(table.authority),
        signature=bytes.fromhex(table.signature),
    )


def check_address(place: str, address: str, *, port_min: int = 0) -> None:
    """Raise ConfigError unless `address` is "host:port" with a valid host name."""
    if not address:
        raise ConfigError(f"{place}: is missing; write host:port")
    port = address.rpartition(":")[2]
    if not re.fullmatch("[0-9]{1,5}", port) or not port_min <= int(port) <= 65535:
        raise ConfigError(f"{place}: {address} has no port of {port_min} to 65535")
    try:
        host = split_address(address)[0]
    except ValueError:
        host = ""
    if not host or not host.isprintable():
        raise ConfigError(f"{place}: {address} is not host:port: no host has such a name")


def check_advertised(place: str, address: str) -> None:
    """Raise ConfigError unless peers can dial `address`."""
    check_address(place, address, port_min=1)
    if split_address(address)[0] in ("0.0.0.0", "::"):
        raise ConfigError(f"{place}: peers cannot dial {address}; name an address of this machine")


def read_seed(path: Path, what: str = "key") -> bytes:
    """The 32-byte seed of a private key, stored in hex.  An error calls it `what`.

    Raises ConfigError if the file is malformed, or if others than its owner have access to it.
    """
    try:
        seed = bytes.fromhex(_read_secret(path, what))
    except ValueError:
        raise ConfigError(f"{what}: {path} does not hold hexadecimal digits") from None
    if len(seed) != SEED_BYTES:
        raise ConfigError(f"{what}: {path} holds {len(seed)} bytes, a seed has {SEED_BYTES}")
    return seed


def read_token(path: Path) -> str:
    """The bearer token of the control API.

    Raises ConfigError if the file is malformed, or if others than its owner have access to it.
    """
    token = _read_secret(path, "token")
    if len(token) < TOKEN_CHARACTERS_MIN or not token.isascii() or not token.isprintable() or " " in token:
        raise ConfigError(f"token: {path} does not hold {TOKEN_CHARACTERS_MIN} printable characters or more")
    return token


def _read_secret(path: Path, what: str) -> str:
    try:
        with path.open("rb") as file:
            mode = stat.S_IMODE(path.stat().st_mode)
            if mode & 0o077:
                raise ConfigError(f"{what}: {path} may be read by others (mode {mode:03o}); chmod 600 it")
            secret = file.read(SECRET_BYTES_MAX + 1)
            if len(secret) > SECRET_BYTES_MAX:
                raise ConfigError(f"{what}: {path} has more than {SECRET_BYTES_MAX} bytes")
            return secret.decode("utf-8-sig").encode("ascii").decode().strip()
    except UnicodeError:
        raise ConfigError(f"{what}: {path} is not text") from None
    except OSError as error:
        raise ConfigError(f"{what}: {path} cannot be read: {error.strerror}") from None


assert AGENT_ID_BYTES == 32  # Hex32 has this length
