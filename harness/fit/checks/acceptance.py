"""Fits the acceptance test to a subject that has its own protocol.  It then judges the claims that the subject has.

The test keeps its latency, its Byzantine signer and its partition.  But the strategies of the reference mesh cannot run
as another program, so the signer is what the subject and the backend allow: a wrong key, and the lies that the node
sends on request.  If neither is possible, the signer is a twin.  `Fitting` then takes out the roster, if it must.
"""

from __future__ import annotations

from msgspec.structs import replace

from checkers.service import read_only
from checkers.words import listed
from faults.kinds import FaultSpec
from faults.kinds.byzantine import ByzantineSpec
from faults.kinds.signer import SIGNER, SignerSpec
from faults.kinds.twins import TWINS, TwinsSpec
from faults.kinds.wrong_key import WRONG_KEY, WrongKeySpec
from harness.backends.support import Support, possible
from harness.plan.campaign import Campaign, CheckSpec
from harness.subjects.subject import Subject, why_no_roster

ACCEPTANCE = "acceptance"
MORE_LOAD = 3
"""Each node must get some writes in the last second of the partition, when it knows that it has no quorum."""
LIES_S, WRONG_KEY_AFTER_S, TWINS_S = 1.5, 2.0, 3.0


def claims_more_than_convergence(subject: Subject) -> bool:
    """Whether the subject has claims for which the acceptance test adds something to the other campaigns."""
    is_signing_command = "byzantine" in subject.tolerates and subject.kind.contract and not subject.kind.hosted
    return subject.quorum is not None or subject.claims_ticks or is_signing_command


def for_own_protocol(campaign: Campaign, subject: Subject, support: Support) -> Campaign | None:
    """Return None if the campaign is another one, or stays as it is written."""
    is_as_reference = "byzantine" in subject.offers and not why_no_roster(subject)
    if not (campaign.is_bundled and campaign.name == ACCEPTANCE) or is_as_reference:
        return None
    if not claims_more_than_convergence(subject):
        return None
    first = next(spec for spec in campaign.faults if isinstance(spec, ByzantineSpec))
    signers = _signers(first, support) if "byzantine" in subject.tolerates else []
    others = [spec for spec in campaign.faults if not isinstance(spec, ByzantineSpec)]
    checks = [check for check in campaign.checks if check.name != "accountability"]  # it needs forks of our protocol
    if subject.quorum is not None:
        checks.append(CheckSpec(name=read_only.NAME, options={"both_sides": not subject.elects}))
    shows = _shows(subject, has_signer=bool(signers))
    return replace(
        campaign,
        shows=shows,
        faults=(*others, *signers),
        workloads=tuple(replace(spec, rate=spec.rate * MORE_LOAD) for spec in campaign.workloads),
        checks=tuple(checks),
        fit=replace(campaign.fit, shows=shows, optional=("roster",)),
    )


def _signers(written: ByzantineSpec, support: Support) -> list[FaultSpec]:
    capabilities = possible(support)
    nodes, start_s = written.nodes, written.start_s or 0.0
    faults: list[FaultSpec] = []
    if SIGNER.name in capabilities:
        faults.append(SignerSpec(lie="bad-signature", nodes=nodes, start_s=start_s, duration_s=LIES_S))
        faults.append(SignerSpec(lie="equivocate", nodes=nodes, start_s=start_s, duration_s=LIES_S))
    if WRONG_KEY.name in capabilities:
        faults.append(WrongKeySpec(nodes=nodes, start_s=start_s + WRONG_KEY_AFTER_S))
    if not faults and TWINS.name in capabilities:
        faults.append(TwinsSpec(nodes=nodes, start_s=start_s, duration_s=TWINS_S))
    return faults


def _shows(subject: Subject, *, has_signer: bool) -> str:
    claims = ["converge"]
    if subject.quorum is not None or not why_no_roster(subject):
        claims.append("respect their quorum")
    if subject.claims_ticks:
        claims.append("keep their tick budgets")
    faults = "latency, a Byzantine signer and a partition" if has_signer else "latency and a partition"
    return f"Under {faults}, the nodes {listed(claims)}."
