"""The ledger of a search: the outcomes of its seeds, added up by campaign and by claim.

A search first declares its campaigns and the subject's claims, with `expect` and `expect_claims`.  It then calls `add`
with the outcome of each seed.  `harness.outcome.conclusion` derives the result from the ledger alone.

A *claim* is a promise of the subject, such as "it survives a power loss".  The *outcome* of a seed is one of three:
*judged* if its verdict counts, *left out* if a rule says that the run was no fair test, and *lost* if it should have
had a verdict and has none.

A ledger is plain data, and is stored as JSON, so its field names must stay.  `merge` combines the ledgers of pytest's
workers, of shards, or of the sweeps of a nightly run.  The order of the outcomes changes no count.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping
from typing import Literal, TypeVar

import msgspec

from harness.outcome.actions import ActionCounts, add_actions
from harness.outcome.outcome import Judged, LeftOut, Lost, Outcome
from harness.outcome.rules import RuleName
from harness.outcome.seed_result import SeedResult
from harness.subjects.claims import BYZANTINE, FAILOVER, SPECIFIED_TICKS

K = TypeVar("K")
Result = Literal["passed", "unknown", "failed"]


class UnexpectedRun(msgspec.Struct, frozen=True):
    """A run with an unexpected verdict.

    `words` gives its seed and verdict, `sentence` describes its anomaly, and `kept` is its directory in the store.
    """

    words: str
    sentence: str = ""
    kept: str | None = None


class AcceptedBug(msgspec.Struct, kw_only=True):
    """A known bug that the user has accepted for `reason`, so that the runs that hit it do not fail the search."""

    bug: str
    """The description of the bug."""
    reason: str
    covers: str = ""
    """A description of the anomalies and faults that are accepted as this bug."""
    runs: int = 0
    """The number of runs that hit it."""
    is_gone: bool = False
    """Whether the bug's own regression test has passed."""


class CampaignTally(msgspec.Struct, kw_only=True):
    """The counts of one campaign."""

    named: bool = False
    """Whether the user asked for this campaign by name."""
    obstacle: str = ""
    """Why the campaign cannot run here.  That is known before its first seed."""
    passed: int = 0
    unknown: int = 0
    failed: int = 0
    accepted: int = 0
    """The number of runs that hit only accepted bugs."""
    first: UnexpectedRun | None = None
    """The first run that failed, or else the first unknown one."""
    left_out: dict[RuleName, int] = {}
    """The number of seeds that each rule has left out."""
    details: dict[RuleName, str] = {}
    """For each rule, why it left out its first seed."""
    lost: int = 0
    with_faults: int = 0
    """The number of runs that had faults."""
    with_effect: int = 0
    """The number of runs that ended as expected although a fault took effect."""
    situations: dict[str, int] = {}
    """For each situation that the campaign requires, the number of runs that reached it."""

    @property
    def judged(self) -> int:
        """The number of runs whose verdict counts."""
        return self.passed + self.unknown + self.failed + self.accepted

    @property
    def first_unexpected(self) -> str:
        """A line about `first` with its directory, or "" if there is no such run."""
        if self.first is None:
            return ""
        return f"{self.first.words}; run: {self.first.kept}" if self.first.kept else self.first.words

    def forget_run(self, directory: str) -> None:
        """Stop referring to a run that has been removed from the store."""
        if self.first is not None and self.first.kept == directory:
            self.first = msgspec.structs.replace(self.first, kept=None)

    @property
    def has_finished_seed(self) -> bool:
        """Whether a seed was judged or left out.  A seed that the time limit interrupted does not count."""
        return bool(self.judged or self.left_out.keys() - {"time-over"})

    def add_run(self, run: SeedResult) -> None:
        effective_faults, all_faults = run.faults
        self.with_faults += all_faults > 0
        self.situations = {name: runs + (name in run.situations) for name, runs in self.situations.items()}
        if run.as_expected:
            if run.accepted:
                self.accepted += 1
            else:
                self.passed += 1
            self.with_effect += effective_faults > 0
            return
        is_failure = run.validity != "unknown"
        if self.first is None or (is_failure and not self.failed):
            summary = f"seed {run.seed}: {', '.join([run.validity, *run.anomalies[:1]])}"
            self.first = UnexpectedRun(summary, run.sentence, run.kept)
        if is_failure:
            self.failed += 1
        else:
            self.unknown += 1

    def merge(self, other: CampaignTally) -> None:
        if self.first is None or (other.failed and not self.failed):
            self.first = other.first
        self.named |= other.named
        self.obstacle = self.obstacle if other.obstacle else ""  # one place where it can run is enough
        self.passed += other.passed
        self.unknown += other.unknown
        self.failed += other.failed
        self.accepted += other.accepted
        self.lost += other.lost
        self.with_faults += other.with_faults
        self.with_effect += other.with_effect
        self.left_out = _sum_counts(self.left_out, other.left_out)
        self.situations = _sum_counts(self.situations, other.situations)
        self.details = other.details | self.details


class ExpectedClaim(msgspec.Struct, kw_only=True):
    """What is known about a claim before the first run.

    `harness.outcome.testable` fills it in, mostly from a `harness.subjects.claims.Claim`.
    """

    says: str
    """What the claim promises, for the summary."""
    optional: bool = False
    """Whether the subject file only implies the claim.  It is then reported, but cannot change the result."""
    faults: tuple[str, ...] = ()
    """A run tests the claim only if a fault of one of these kinds took effect.  Empty means any kind."""
    types: tuple[str, ...] = ()
    """The data types whose guarantee this claim is, if any."""
    runs: list[str] = []
    """The campaigns that this search runs first, in order to test the claim."""
    needed_runs: list[str] = []
    """Those of `runs` that must pass before the claim holds, because no other campaign tests their part of it."""
    obstacle: str = ""
    """Why this search cannot test it."""
    is_owed: bool = msgspec.field(default=False, name="blocked_by_file")
    """Whether the `obstacle` makes the search unknown.  Otherwise the subject file leaves its fault nothing to hit."""
    if_untestable: str = ""
    """The advice for the case that it is owed, and that no backend here can test it."""
    later_runs: tuple[str, ...] = ()
    """For a claim that is made by default: the campaigns that test it, if the search has time for them."""
    how_to_give_up: str = ""
    """The advice on withdrawing the claim, for a failure that depends on it."""
    given_up: bool = False
    """Whether the subject file lists the claim under `unclaimed`."""
    needs_resets: bool = False
    """Whether a retry could break the claim, so that it also needs a run with a connection reset or a lost reply."""
    no_resets: str = ""
    """Why neither a connection reset nor a lost reply can be injected here."""

    def merged(self, other: ExpectedClaim) -> ExpectedClaim:
        """Combine the entries of two searches.  The claim is testable if either of them can test it."""
        obstacle = self.obstacle if other.obstacle else ""
        return msgspec.structs.replace(
            self,
            runs=list(dict.fromkeys([*self.runs, *other.runs])),
            needed_runs=list(dict.fromkeys([*self.needed_runs, *other.needed_runs])),
            obstacle=obstacle,
            no_resets=self.no_resets if other.no_resets else "",
            is_owed=self.is_owed and other.is_owed,
        )


class ClaimEvidence(msgspec.Struct, kw_only=True):
    """What the runs of a search have shown about one claim."""

    held: int = 0
    """The number of valid runs that tested the claim."""
    caveat: str = ""
    """A limit on what "held" means here."""
    backends: dict[str, list[str]] = {}
    """The backends of the runs in which the claim has "held", and of those in which it was "broken"."""
    beyond_backend: dict[str, str] = {}
    """The backends that runs have shown to be unable to test the claim, each with the reason."""
    factor: float = 0.0
    """For a budget that is only measured: the greatest multiple of it that a run has taken."""
    attacks: list[str] = []
    """For the claim `byzantine`: the attacks that took effect in the `held` runs."""
    broken: int = 0
    """The number of runs that broke the claim."""
    first_broken: str = ""
    """The anomaly, campaign and seed of the first such run."""
    broken_in: str = ""
    """The campaign of that run."""
    accepted: dict[str, int] = {}
    """For each accepted bug, the number of runs in which it broke the claim.  `broken` does not include these."""
    impossible: str = ""
    """Why the claim's fault has nothing to hit in the subject, as its short run has shown."""
    in_doubt: str = ""
    """Names a failed run that had the claim's fault, but was not shrunk to show whether the failure depends on it."""
    words: str = ""
    """The text to show instead of a number of runs, for a claim that property tests judge."""
    nodes_away: dict[int, list[int]] = {}
    """For a failover without a known leader: the nodes that have been taken down, by cluster size."""
    held_in_part: int = 0
    """How many of the `held` runs took down a node in `nodes_away`.  The other runs took down the known leader."""

    @property
    def nodes_left(self) -> list[int]:
        """The nodes whose failover is still untested, for the cluster size that is closest to complete.

        If the leader is unknown, only taking down each node in turn is sure to include it.
        """
        if self.held > self.held_in_part:
            return []
        remaining = ([node for node in range(size) if node not in away] for size, away in self.nodes_away.items())
        return min(remaining, key=len, default=[])

    @property
    def needs_other_backend(self) -> bool:
        """Whether a run has shown that its backend cannot test the claim, and no other backend has tested it."""
        return bool(self.beyond_backend) and self.beyond_backend.keys() >= set(self.backends.get("held", ()))

    def add_backends(self, state: str, *backends: str) -> None:
        for backend in filter(None, backends):
            self.backends[state] = sorted({*self.backends.get(state, ()), backend})

    def add_node_away(self, node: int, size: int) -> None:
        self.nodes_away[size] = sorted({*self.nodes_away.get(size, ()), node})

    def merge(self, other: ClaimEvidence) -> None:
        self.held += other.held
        self.caveat = self.caveat or other.caveat
        for state, backends in other.backends.items():
            self.add_backends(state, *backends)
        self.beyond_backend = other.beyond_backend | self.beyond_backend
        self.factor = max(self.factor, other.factor)
        self.attacks = sorted({*self.attacks, *other.attacks})
        self.held_in_part += other.held_in_part
        for size, nodes in other.nodes_away.items():
            for node in nodes:
                self.add_node_away(node, size)
        self.broken += other.broken
        self.first_broken = self.first_broken or other.first_broken
        self.broken_in = self.broken_in or other.broken_in
        self.accepted = _sum_counts(self.accepted, other.accepted)
        self.impossible = self.impossible or other.impossible
        self.in_doubt = self.in_doubt or other.in_doubt
        self.words = self.words or other.words


class Check(msgspec.Struct, frozen=True):
    """The result of a part of a search that has no seeds, such as the replay of known bugs in a nightly run."""

    name: str
    result: Result
    detail: str


class Ledger(msgspec.Struct, kw_only=True):
    """Everything that decides the result of a search."""

    campaigns: dict[str, CampaignTally] = {}
    claims: dict[str, ExpectedClaim] = {}
    """The subject's claims.  If the user has named the campaigns, the summary lists only those with evidence."""
    evidence: dict[str, ClaimEvidence] = {}
    under_resets: dict[str, int] = {}
    """For each claim that a retry could break: the number of runs in which it held under a reset or a lost reply."""
    actions: ActionCounts = {}
    """The counts of the clients' requests in all valid runs."""
    must_test_claims: bool = False
    """Whether an untested claim makes the result unknown, as in a nightly run or a sweep of all campaigns."""
    more_time: str = ""
    """The option that would give all claims time for their short runs, such as "--for 2m"."""
    checks: list[Check] = []
    accepted: dict[str, AcceptedBug] = {}
    """The subject's accepted bugs, by their files."""
    explanations: dict[str, list[str]] = {}
    """The schedule of a failure, for each campaign or check that has failed.  It changes no result."""
    lost: list[str] = []
    """A line for each seed that was lost, and for a Dask cluster that could not be used."""
    errors: dict[str, list[str]] = {}
    """For each campaign that could not run, the reasons: for example, its nodes did not start."""
    stopped: str | None = None
    """Why the search stopped early because further runs would be useless, and what to do instead."""
    unstored: str | None = None
    """Why a run could not be stored."""
    interrupted: bool = False
    ended_by_failure: bool = False
    """Whether the search was told to stop at its first failure, and did."""
    counts_runs: bool = False
    """Whether the search ends after a number of runs, and not after a time."""
    mismatches: list[str] = []
    """Why the joined stores do not form one complete search: for example, a shard is missing."""
    shard: str = ""
    """Such as "2/8", if this search is one shard of a larger one.  `merge` does not copy it."""
    failed_samples: list[str] = []
    """The runs that have failed in this shard, and that another shard counts (`harness.search.scheduling.run_list`)."""

    def expect(self, campaign: str, *, named: bool = False, obstacle: str = "", situations: Iterable[str] = ()) -> None:
        """Declare a campaign of the search, before its first seed."""
        self._merge_campaign(
            campaign, CampaignTally(named=named, obstacle=obstacle, situations=dict.fromkeys(situations, 0))
        )

    def add(self, outcome: Outcome) -> None:
        """Count the outcome of one seed."""
        tally = self.campaigns.setdefault(outcome.campaign, CampaignTally())
        match outcome:
            case Judged(campaign, run):
                tally.add_run(run)
                self._add_evidence(run)
                for name, reason in run.claims_impossible.items():
                    self.evidence_for(name).impossible = reason
                for name, reason in run.claims_beyond_backend.items():
                    self.evidence_for(name).beyond_backend.setdefault(run.backend, reason)
                if run.accepted:
                    self.add_accepted(run.accepted, run)
                else:
                    self.break_claims(run.claims_broken, campaign, run)
            case LeftOut(_, _, rule, detail):
                tally.left_out[rule] = tally.left_out.get(rule, 0) + 1
                tally.details.setdefault(rule, detail)
            case Lost(_, _, _, detail):
                tally.lost += 1
                self.lost.append(detail)

    def _add_evidence(self, run: SeedResult) -> None:
        """Count a run as evidence for the claims that it has tested."""
        if run.validity == "valid":
            add_actions(self.actions, run.actions)
        self.under_resets = _sum_counts(self.under_resets, dict.fromkeys(run.claims_under_resets, 1))
        for name in run.claims_tested:
            evidence = self.evidence_for(name)
            evidence.held += 1
            evidence.add_backends("held", run.backend)
            evidence.caveat = run.claim_caveats.get(name, evidence.caveat)
            if name == BYZANTINE:
                evidence.attacks = sorted({*evidence.attacks, *run.attacks})
            if name == FAILOVER and run.node_away is not None:
                evidence.held_in_part += 1
                evidence.add_node_away(*run.node_away)
        if factor := run.figures.get("specification_exceeded_by"):
            evidence = self.evidence_for(SPECIFIED_TICKS)
            evidence.factor = max(evidence.factor, factor)
            if factor > 1:
                evidence.broken += 1
            else:
                evidence.held += 1
            evidence.add_backends("broken" if factor > 1 else "held", run.backend)

    def expect_accepted(self, file: str, *, bug: str, reason: str, covers: str = "") -> None:
        """Declare the accepted bug that is stored in `file`."""
        self.accepted.setdefault(file, AcceptedBug(bug=bug, reason=reason, covers=covers))

    def add_accepted(self, file: str, run: SeedResult) -> None:
        """Count a run that hit the accepted bug in `file`."""
        self.accepted[file].runs += 1
        for name in run.claims_broken:
            evidence = self.evidence_for(name)
            evidence.accepted[file] = evidence.accepted.get(file, 0) + 1
            evidence.add_backends("broken", run.backend)

    def evidence_for(self, claim: str) -> ClaimEvidence:
        """Return the evidence for a claim, and create it if there is none yet."""
        return self.evidence.setdefault(claim, ClaimEvidence())

    def expect_claims(self, claims: Mapping[str, ExpectedClaim]) -> None:
        for name, claim in claims.items():
            self.claims[name] = self.claims[name].merged(claim) if name in self.claims else claim

    def break_claims(self, names: Iterable[str], campaign: str, run: SeedResult) -> None:
        """Count a failed run of `campaign` against these claims."""
        for name in names:
            evidence = self.evidence_for(name)
            evidence.broken += 1
            evidence.add_backends("broken", run.backend)
            evidence.broken_in = evidence.broken_in or campaign
            run_name = f"{campaign} seed {run.seed}"
            claim_anomalies = run.claim_anomalies.get(name) or [run.main_anomaly]
            anomaly = run.main_anomaly if run.main_anomaly in claim_anomalies else claim_anomalies[0]
            evidence.first_broken = evidence.first_broken or (f"{anomaly} in {run_name}" if anomaly else run_name)

    def merge(self, other: Ledger) -> None:
        """Add the ledger of another search or shard to this one."""
        for name, campaign in other.campaigns.items():
            self._merge_campaign(name, campaign)
        self.expect_claims(other.claims)
        for name, evidence in other.evidence.items():
            self.evidence_for(name).merge(evidence)
        self.under_resets = _sum_counts(self.under_resets, other.under_resets)
        add_actions(self.actions, other.actions)
        self.must_test_claims |= other.must_test_claims
        self.more_time = self.more_time or other.more_time
        self.checks += other.checks
        for file, accepted in other.accepted.items():
            self.expect_accepted(file, bug=accepted.bug, reason=accepted.reason, covers=accepted.covers)
            self.accepted[file].runs += accepted.runs
            self.accepted[file].is_gone |= accepted.is_gone
        self.explanations = other.explanations | self.explanations
        self.counts_runs |= other.counts_runs
        self.mismatches += other.mismatches
        self.failed_samples += other.failed_samples
        self.lost += other.lost
        self.errors = other.errors | self.errors
        self.stopped = self.stopped or other.stopped
        self.unstored = self.unstored or other.unstored
        self.interrupted |= other.interrupted
        self.ended_by_failure |= other.ended_by_failure

    def _merge_campaign(self, name: str, campaign: CampaignTally) -> None:
        self.campaigns.setdefault(name, CampaignTally(obstacle=campaign.obstacle)).merge(campaign)

    @property
    def runs(self) -> int:
        """The number of runs whose verdict counts."""
        return sum(tally.judged for tally in self.campaigns.values())

    @property
    def failed_runs(self) -> int:
        return sum(tally.failed for tally in self.campaigns.values())

    @property
    def accepted_runs(self) -> int:
        return sum(tally.accepted for tally in self.campaigns.values())

    @property
    def unknown_runs(self) -> int:
        return sum(tally.unknown for tally in self.campaigns.values())

    @property
    def left_out(self) -> Counter[RuleName]:
        """The number of seeds that each rule has left out."""
        return sum((Counter(tally.left_out) for tally in self.campaigns.values()), Counter[RuleName]())

    @property
    def unstarted_campaigns(self) -> list[str]:
        """The campaigns that have finished no seed, but could have if the search had gone on."""
        could_run = {name: tally for name, tally in self.campaigns.items() if not tally.obstacle and not tally.lost}
        return [name for name, tally in could_run.items() if not tally.has_finished_seed and name not in self.errors]


def _sum_counts(first: dict[K, int], second: dict[K, int]) -> dict[K, int]:
    return {key: first.get(key, 0) + second.get(key, 0) for key in first | second}
