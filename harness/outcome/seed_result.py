"""What a worker tells about one seed.  It is small plain data, and never the history.  `--json` prints its fields."""

from __future__ import annotations

import msgspec

from checkers.verdict import Validity
from faults.partial.cases import RolePair
from harness.outcome.actions import ActionCounts
from harness.outcome.extent import Extent
from harness.outcome.listed import ListedTally
from harness.outcome.oddities import Oddities
from harness.outcome.protocols import ProtocolUse
from harness.outcome.rules import RuleName, rule_named
from harness.run.records.store import RETRY_MESSAGES, RetryReason


class Try(msgspec.Struct, frozen=True):
    """A try that another one followed.  `kept` is its directory."""

    number: int
    reason: RetryReason
    kept: str | None

    def line(self) -> str:
        return f"attempt {self.number} was retried, because {RETRY_MESSAGES[self.reason]}: {self.kept or 'not stored'}"


class SeedResult(msgspec.Struct, frozen=True):
    """The result of one seed.  `lines` explains an unexpected verdict.  `kept` is the directory of the stored run."""

    seed: int
    validity: Validity
    as_expected: bool
    anomalies: list[str]
    virtual_s: float
    wall_s: float
    lines: list[str]
    kept: str | None = None
    faults: tuple[int, int] = (0, 0)
    """(number of faults that took effect, number of all faults)."""
    unstored: str | None = None
    figures: dict[str, float] = {}
    situations: list[str] = []
    """The situations of `checkers.exposure.situations` that the run reached."""
    kinds: list[str] = []
    """The kinds of the faults that took effect."""
    fitted: tuple[str, ...] = ()
    retried: list[Try] = []
    causes: list[str] = []
    """What tells crashes apart."""
    lacking: list[str] = []
    """Why the seed is left out.  Such a seed is not a run."""
    summary: list[str] = []
    """The short form of `lines`."""
    exceptions: dict[str, list[str]] = {}
    """The traceback of each unhandled exception, by its cause."""
    untested: list[str] = []
    untested_actions: list[str] = []
    """The actions that were never sent, or never succeeded."""
    sometimes: dict[str, bool] = {}
    """Whether the run satisfied each assertion that some run should satisfy."""
    idle: bool = False
    """Whether a swarm has left the clients too little time."""
    in_doubt: bool = False
    """Whether this try must be followed by one alone, if it had neighbours.  Only a `shared` try says so."""
    retry: RetryReason | None = None
    """Why another try must follow this `shared` one, even if it had no neighbours."""
    restart_s: float | None = None
    """How long real nodes took to serve again after a kill, if the run shows that."""
    operation_s: float | None = None
    """The CPU time of a simulated server's whole run, divided by its operations."""
    transport: str = ""
    unmet: dict[str, str] = {}
    """What each checker found that the campaign does not expect: an anomaly, or "unknown"."""
    peer_messages: int | None = None
    """How many messages the nodes sent to each other, if the backend has counted them."""
    not_started: bool = False
    """Whether the nodes did not start."""
    refusal: str | None = None
    """What the program did that the backend cannot follow."""
    ignored_keys: list[str] = []
    """The lines that name the keys of a compose project that the run did not honour."""
    spared_files: list[str] = []
    """The files that its power losses could not reach."""
    snapshot_sent: bool = False
    """Whether a node that lagged was sent a snapshot."""
    latencies: dict[str, str] = {}
    """The histograms of `harness.run.records.latencies`."""
    ends_campaign: bool = False
    """Whether each further seed would be left out for the same reason."""
    kinds_planned: list[str] = []
    """The kinds of all its faults, with or without an effect."""
    main_anomaly: str = ""
    """The one of `anomalies` that a small plan shows best.  Only the verdict tells that for a user's checker."""
    rule: RuleName | None = None
    """The rule that has left the seed out.  `idle`, `not_started` and `ends_campaign` repeat it for `--json`."""
    claims_tested: list[str] = []
    claims_broken: list[str] = []
    claim_anomalies: dict[str, list[str]] = {}
    """Those of `anomalies` that a claim is about.  A claim about faults may have none."""
    claims_impossible: dict[str, str] = {}
    """Why the backend cannot test these claims, as this run has shown."""
    claim_caveats: dict[str, str] = {}
    actions: ActionCounts = {}
    node_away: tuple[int, int] | None = None
    """The node that its failover kept away, and among how many nodes.  None if that was the leader."""
    oddities: Oddities = msgspec.field(default_factory=Oddities)
    sentence: str = ""
    """What the checker says about `main_anomaly`."""
    has_crash_place: bool = False
    """Whether the first of `causes` is the place of a crash."""
    accepted: str = ""
    """The file of the accepted bug that the run has shown.  Such a run is invalid, and `as_expected`."""
    compared_s: float = 0.0
    """The time that it took to compare the run with the accepted bugs."""
    protocols: ProtocolUse = msgspec.field(default_factory=ProtocolUse)
    extent: Extent = Extent()
    was_repeated: bool = False
    """Whether a second run has had the same trace."""
    attacks: list[str] = []
    """What its Byzantine nodes have done with effect, in the words of `harness.outcome.attacks`."""
    claims_under_resets: list[str] = []
    """The claims that need a reset or a lost reply, and have held under one."""
    work_s: float = 0.0
    """The work seconds (`harness.run.records.counted_work`) of the run, with its check for accepted bugs."""
    operation_work_s: float | None = None
    """`operation_s` in work seconds."""
    trace_hash: str | None = None
    listed: ListedTally | None = None
    """The cases that it had from the list of partial faults."""
    talking_roles: list[RolePair] | None = None


def left_out(seed: int, rule: RuleName, reasons: list[str]) -> SeedResult:
    return SeedResult(
        seed,
        "unknown",
        as_expected=False,
        anomalies=[],
        virtual_s=0.0,
        wall_s=0.0,
        lines=[],
        lacking=reasons,
        rule=rule,
        idle=rule == "too-few-answers",
        not_started=rule == "not-started",
        ends_campaign=rule_named(rule).then == "leave out the campaign",
    )
