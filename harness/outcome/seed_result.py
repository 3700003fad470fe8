"""The result of one seed, as a worker sends it to the search.

`harness.search.seeds` runs a seed, checks its history, and condenses both into a `SeedResult`.  That is small, plain
data without the history, because it crosses process and machine boundaries.  `--json` prints its fields, so their
names are part of the public interface.
"""

from __future__ import annotations

import msgspec

from checkers.verdict import Validity
from faults.partial.cases import RolePair
from harness.outcome.actions import ActionCounts
from harness.outcome.extent import Extent
from harness.outcome.oddities import Oddities
from harness.outcome.partial_faults import PartialFaultCoverage
from harness.outcome.protocols import ProtocolUse
from harness.outcome.rules import RULES, RuleName
from harness.run.records.store import RETRY_MESSAGES, RetryReason


class Try(msgspec.Struct, frozen=True):
    """An attempt at a seed that was retried.  `kept` is its directory in the store, if it was stored."""

    number: int
    reason: RetryReason
    kept: str | None

    def line(self) -> str:
        return f"attempt {self.number} was retried, because {RETRY_MESSAGES[self.reason]}: {self.kept or 'not stored'}"


class SeedResult(msgspec.Struct, frozen=True):
    """The result of one seed.  A seed that was left out has a `rule`, and no meaningful verdict."""

    seed: int
    validity: Validity
    as_expected: bool
    """Whether the verdict is the one that the campaign expects."""
    anomalies: list[str]
    virtual_s: float
    """The duration of the run on its own clock, which is virtual in the simulator."""
    wall_s: float
    lines: list[str]
    """The explanation of an unexpected verdict."""
    kept: str | None = None
    """The directory of the run in the store, if it was stored."""
    faults: tuple[int, int] = (0, 0)
    """The number of faults that took effect, and the number of all faults."""
    unstored: str | None = None
    """Why the run could not be stored."""
    figures: dict[str, float] = {}
    """The main measurements of the checkers and of the load, by name."""
    situations: list[str] = []
    """The situations of `checkers.exposure.situations` that the run reached."""
    kinds: list[str] = []
    """The kinds of the faults that took effect."""
    fitted: tuple[str, ...] = ()
    """How the campaign was adapted to the subject and the backend."""
    retried: list[Try] = []
    """The earlier attempts at this seed."""
    causes: list[str] = []
    """The details that distinguish one crash from another, such as its location."""
    lacking: list[str] = []
    """The reasons why the seed is left out, or empty if it is not.  Such a seed does not count as a run."""
    summary: list[str] = []
    """The short form of `lines`."""
    exceptions: dict[str, list[str]] = {}
    """The traceback of each unhandled exception, by its cause."""
    untested: list[str] = []
    """What the checkers report as not tested."""
    untested_actions: list[str] = []
    """The actions that were never sent, or never succeeded."""
    sometimes: dict[str, bool] = {}
    """Whether the run satisfied each assertion that some run should satisfy."""
    idle: bool = False
    """Whether the seed is left out because its faults left the clients too little time."""
    in_doubt: bool = False
    """Whether the seed must be retried alone, if other runs shared the machine during this attempt."""
    retry: RetryReason | None = None
    """Why the seed must be retried, even if no other run shared the machine."""
    restart_s: float | None = None
    """How long real nodes took to serve again after a kill, if the run shows that."""
    operation_s: float | None = None
    """The CPU time of a simulated server's whole run, divided by its operations."""
    transport: str = ""
    unmet: dict[str, str] = {}
    """The unexpected finding of each checker: the name of an anomaly, or "unknown"."""
    peer_messages: int | None = None
    """How many messages the nodes sent to each other, if the backend has counted them."""
    not_started: bool = False
    """Whether the nodes did not start."""
    refusal: str | None = None
    """What the program did that the backend does not support."""
    ignored_keys: list[str] = []
    """Messages about the keys of a compose project that the run ignored."""
    spared_files: list[str] = []
    """The files that the simulated power losses could not affect."""
    snapshot_sent: bool = False
    """Whether a node that lagged was sent a snapshot."""
    latencies: dict[str, str] = {}
    """The histograms of `harness.run.records.latencies`."""
    ends_campaign: bool = False
    """Whether all further seeds of the campaign would be left out for the same reason."""
    kinds_planned: list[str] = []
    """The kinds of all faults in the plan, whether or not they took effect."""
    main_anomaly: str = ""
    """The one of `anomalies` that is best to shrink for.  It is sent because choosing it takes the full verdict."""
    rule: RuleName | None = None
    """The rule that left the seed out.  `idle`, `not_started` and `ends_campaign` derive from it, for `--json`."""
    claims_tested: list[str] = []
    """The claims (promises of the subject, such as "it survives a power loss") for which this run is evidence."""
    claims_broken: list[str] = []
    claim_anomalies: dict[str, list[str]] = {}
    """For each broken claim, those of `anomalies` that break it.  A claim about faults may have none."""
    claims_impossible: dict[str, str] = {}
    """The claims whose fault had nothing to hit in the subject, as this run has shown, each with the reason."""
    claim_caveats: dict[str, str] = {}
    """The claims that held only in a weaker form, each with the caveat."""
    actions: ActionCounts = {}
    node_away: tuple[int, int] | None = None
    """The node that a failover fault took down, and the number of nodes that could lead.  None for the leader."""
    oddities: Oddities = msgspec.field(default_factory=Oddities)
    sentence: str = ""
    """The checker's description of `main_anomaly`."""
    has_crash_place: bool = False
    """Whether the first of `causes` is the source location of a crash."""
    accepted: str = ""
    """The file of the accepted bug that the run hit.  Such a run is invalid, but `as_expected`."""
    compared_s: float = 0.0
    """The time that it took to compare the run with the accepted bugs."""
    protocols: ProtocolUse = msgspec.field(default_factory=ProtocolUse)
    extent: Extent = Extent()
    was_repeated: bool = False
    """Whether the seed was run a second time, with the same trace."""
    attacks: list[str] = []
    """The Byzantine attacks that took effect, as `harness.outcome.attacks` names them."""
    claims_under_resets: list[str] = []
    """The claims that a retry could break, and that held under a connection reset or a lost reply."""
    work_s: float = 0.0
    """The work seconds (`harness.run.records.counted_work`) of the run, with its check for accepted bugs."""
    operation_work_s: float | None = None
    """`operation_s` in work seconds."""
    trace_hash: str | None = None
    listed: PartialFaultCoverage | None = None
    """The cases from the list of partial faults that the run covered."""
    talking_roles: list[RolePair] | None = None
    """The pairs of roles that exchanged traffic, if that is known."""
    backend: str = ""
    claims_beyond_backend: dict[str, str] = {}
    """The claims that this run has shown to need another backend, each with the reason."""
    only_called: dict[str, str] = {}
    """By kind of fault, the method that such a fault has called, if nothing has shown an effect of it."""


def left_out(seed: int, rule: RuleName, reasons: list[str]) -> SeedResult:
    """Return the result for a seed that `rule` leaves out."""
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
        ends_campaign=RULES[rule].then == "leave out the campaign",
    )
