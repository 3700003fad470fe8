"""The parameters of a node, their limits, and the formulas that connect them.

    fanout            k          the number of peers that a gossip round pushes to
    gossip_interval   T          the time between two rounds
    peer_timeout                 a peer that was silent for this time is no longer selected, only dialled

A correct peer must not time out only because no round selected it.  In one round a given peer pushes to this node with
probability k / (n - 1).  After r rounds it has not done so with probability (1 - k / (n - 1))^r.  This must be at most
FALSE_DORMANCY, so r = ln(FALSE_DORMANCY) / ln(1 - k / (n - 1)).  The timeout is r rounds, at least TIMEOUT_ROUNDS_MIN.
A false timeout only costs a dial, because any frame from the peer makes it selectable again.  With discovery
the timeout is SILENT_ROUNDS, because every peer sends a hello once in HELLO_ROUNDS.

    probe_interval    P          the time between two rounds of probes; 0 for no probes
    probe_misses      m          an echo proves for P x m that its sender can be reached (`partition`)
    probe_sample                 how many peers a round of probes draws, beside the voters (`topology.probe_sample`)

    checkpoint_bytes             the growth of the journal between two checkpoints (`checkpoints`)
    cache_bytes                  the encoded bytes of old commits, votes and certificates that stay in memory
    forget_after                 a discovered peer that was silent for this time is forgotten (`discovery.absence`)

"""

from __future__ import annotations

import math
import re

import msgspec

from knhk_mesh.admission import Admission
from knhk_mesh.errors import ConfigError
from knhk_mesh.formats.certificates import Roster, check_roster
from knhk_mesh.formats.commits import network_id
from knhk_mesh.formats.frames import FRAME_BYTES_MIN
from knhk_mesh.formats.peer_records import ADDRESS, REGION_CHARACTERS_MAX
from knhk_mesh.identity import AGENT_ID_BYTES, Signer

FALSE_DORMANCY = 0.001
TIMEOUT_ROUNDS_MIN = 10
HELLO_ROUNDS = 10
SILENT_ROUNDS = 3 * HELLO_ROUNDS
MILLISECOND = 1_000_000
STRATEGIES = ("random", "nearest", "hybrid", "region")
OBSERVATIONS = ("selections", "resources")
VOTE_BYTES = 104
"""The most bytes that one vote takes in an encoded certificate."""


class PeerConfig(msgspec.Struct, frozen=True):
    """One other member: its id (32 bytes), its address and its region."""

    agent_id: bytes
    addr: str
    region: str = ""


class DiscoveryConfig(msgspec.Struct, frozen=True):
    """This node's admission, the address that it tells its peers, and the members that it greets first.

    A seed may have UNKNOWN_AGENT as its id.  The transport then finds out which agent has that address.
    `authority` is the authority's private key, if the nodes share it.  Each then signs its own admission and roster.
    """

    admission: Admission
    advertise: str
    seeds: tuple[PeerConfig, ...] = ()
    authority: Signer | None = None


class NodeConfig(msgspec.Struct, frozen=True, kw_only=True):
    """The configuration of a node's core.  Raises ConfigError, with the field's name, for an invalid value.

    At most `faulty` (f) of the n = len(peers) + 1 members may be Byzantine.  Without a `roster` there are no
    certificates, and the node is a quorum by itself.  With a `roster`, a node accepts stable writes only while it is
    healthy: it reaches a quorum, and has caught up with it.  With `gate_local_writes` this holds for all writes.
    `observe` names additional events that the node reports at intervals.  `quota_share` multiplies what each peer may
    send and request in a second.

    With `discovery` the node finds further peers, which never vote.  `peers` then need no address.
    """

    network: str
    peers: tuple[PeerConfig, ...]
    faulty: int
    region: str = ""
    fanout: int = 5
    strategy: str = "random"
    gossip_interval_ns: int = 100 * MILLISECOND
    network_start_ms: int = 1_767_225_600_000  # 2026-01-01: the clock value before the first commit
    dial_backoff_max_ns: int = 500 * MILLISECOND
    dials_per_round_max: int = 2
    frame_bytes_max: int = 64 * 1024
    delta_frames_max: int = 8
    pull_heads_max: int = 1 << 20  # a frame has room for fewer
    pending_commits_max: int = 4096
    pending_bytes_max: int = 8 * 1024 * 1024
    requests_waiting_max: int = 1024
    quota_share: float = 1.0
    roster: Roster | None = None
    gate_local_writes: bool = False
    probe_interval_ns: int = 200 * MILLISECOND
    probe_misses: int = 4
    probe_sample: int = 2
    stable_timeout_ns: int = 5_000 * MILLISECOND
    rebalance_interval_ns: int = 5_000 * MILLISECOND
    checkpoint_bytes: int = 1 << 20
    cache_bytes: int = 4 << 20
    forget_after_ns: int = 3_600_000 * MILLISECOND
    observe: tuple[str, ...] = ()
    discovery: DiscoveryConfig | None = None
    folder_id: str = ""
    """Tells the node's data folder from each copy of it.  Empty if that is not known."""

    def __post_init__(self) -> None:
        nodes = len(self.peers) + 1
        _require(0 < len(self.network) <= 128, "network", "has 1 to 128 characters")
        discovers = self.discovery is not None  # then only a roster knows n
        _require(
            self.faulty >= 0 and (discovers or 3 * self.faulty < nodes),
            "faulty",
            f"is at most (n - 1) // 3, n is {nodes}",
        )
        _require(self.fanout >= 1, "fanout", "is at least 1")
        _require(self.strategy in STRATEGIES, "strategy", f"is one of {', '.join(STRATEGIES)}")
        apart = self.strategy != "random" and self.fanout < 2 and (discovers or nodes > 2)
        _require(
            not apart, "fanout", f'under "{self.strategy}" is at least 2: the one place is a near peer\'s, for ever'
        )
        _require(self.gossip_interval_ns >= MILLISECOND, "gossip_interval_ns", "is at least a millisecond")
        _require(0 <= self.network_start_ms < 1 << 48, "network_start_ms", "fits a commit's clock, 48 bits")
        _require(self.frame_bytes_max >= FRAME_BYTES_MIN, "frame_bytes_max", f"is at least {FRAME_BYTES_MIN}")
        for field in ("dial_backoff_max_ns", "dials_per_round_max", "delta_frames_max", "pending_commits_max",
                      "pending_bytes_max", "requests_waiting_max", "stable_timeout_ns", "pull_heads_max",
                      "rebalance_interval_ns", "checkpoint_bytes", "cache_bytes", "forget_after_ns"):  # fmt: skip
            _require(getattr(self, field) >= 1, field, "is at least 1")
        _require(
            0.025 <= self.quota_share <= 1000,
            "quota_share",
            "is in 0.025 .. 1000: with less, the largest commit could never be sent",
        )
        ids = [peer.agent_id for peer in self.peers]
        _require(all(len(one) == AGENT_ID_BYTES for one in ids), "peers", "have ids of 32 bytes")
        _require(len(set(ids)) == len(ids), "peers", "are distinct")
        _require(discovers or all(peer.addr for peer in self.peers), "peers", "have an address")
        _require(
            self.probe_misses >= 2, "probe_misses", "is at least 2: with 1 every round trip would be a false alarm"
        )
        _require(self.probe_sample >= 1, "probe_sample", "is at least 1")
        probing = self.probe_interval_ns
        _require(probing == 0 or probing >= MILLISECOND, "probe_interval_ns", "is 0, or at least a millisecond")
        _require(set(self.observe) <= set(OBSERVATIONS), "observe", f"names some of {', '.join(OBSERVATIONS)}")
        _require(self.roster is not None or not self.gate_local_writes, "gate_local_writes", "needs a roster")
        if self.roster is not None:
            self._check_roster(self.roster)
        if self.discovery is not None:
            self._check_discovery(self.discovery)

    def _check_discovery(self, discovery: DiscoveryConfig) -> None:
        _require(discovery.admission.network == network_id(self.network), "discovery.admission", "is of this network")
        _require(bool(re.match(ADDRESS, discovery.advertise)), "discovery.advertise", "is host:port in ASCII")
        _require(len(self.region) <= REGION_CHARACTERS_MAX, "region", f"has at most {REGION_CHARACTERS_MAX} characters")

    def _check_roster(self, roster: Roster) -> None:
        check_roster(roster)
        _require(roster.network == network_id(self.network), "roster", "is of this network")
        _require({peer.agent_id for peer in self.peers} <= set(roster.members), "roster", "has every peer as a member")
        _require(len(roster.members) == len(self.peers) + 1, "roster", "has this node and its peers, and nobody else")
        _require(roster.faulty == self.faulty, "faulty", f"is the roster's, {roster.faulty}")
        _require(self.probe_interval_ns > 0, "probe_interval_ns", "is above 0 where there is a roster")
        fits = roster.quorum_size * VOTE_BYTES + 512 <= self.frame_bytes_max
        _require(fits, "frame_bytes_max", f"holds a certificate of {roster.quorum_size} votes")

    @property
    def always_probed(self) -> tuple[bytes, ...]:
        """The peers that get a probe in each round: all `peers`, if quorums or the strategy depend on them."""
        if self.roster is None and self.strategy == "random":
            return ()
        return tuple(peer.agent_id for peer in self.peers)

    @property
    def peer_timeout_ns(self) -> int:
        """The time after which a silent peer is no longer selected.  The module's docstring has the formula."""
        if self.discovery is not None:
            return SILENT_ROUNDS * self.gossip_interval_ns
        return peer_timeout_rounds(len(self.peers) + 1, self.fanout) * self.gossip_interval_ns

    @property
    def absent_after_ns(self) -> int:
        """The silence after which a discovered peer is only visited now and then: a minute, with the defaults."""
        return max(self.forget_after_ns // 60, 2 * self.peer_timeout_ns)


def peer_timeout_rounds(nodes: int, fanout: int) -> int:
    """The number of gossip rounds after which a silent peer is no longer selected, at least TIMEOUT_ROUNDS_MIN.

    A correct peer is silent for so long by chance with a probability of at most FALSE_DORMANCY.
    """
    others = nodes - 1
    if fanout >= others:
        return TIMEOUT_ROUNDS_MIN
    rounds = math.log(FALSE_DORMANCY) / math.log(1 - fanout / others)
    return max(TIMEOUT_ROUNDS_MIN, math.ceil(rounds))


def _require(holds: bool, field: str, rule: str) -> None:
    if not holds:
        raise ConfigError(f"{field} {rule}")
