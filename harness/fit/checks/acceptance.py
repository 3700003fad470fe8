"""Adapts the bundled campaign `acceptance` to a subject that has its own protocol.

That campaign combines latency, a partition and a Byzantine node that signs bad messages.  As written, the Byzantine
node is our own code, which speaks only the reference mesh's protocol.  For another subject, `plan_for` calls
`for_own_protocol`, which replaces that node by what the subject and the backend allow:

- the subject's own node, which sends bad signatures and conflicting messages on request (`signer`);
- the subject's own node with a wrong key;
- if neither is possible, *twins*: two copies of the node with the same identity.

A subject that does not claim to tolerate Byzantine nodes gets none.  The checks follow the subject's claims, and
`Fitting` later removes the roster of voters if the subject cannot have one.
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
RATE_FACTOR = 3
"""The factor for the request rate.

Each node must get some writes in the last second of the partition, when it knows that it has no quorum.
"""
LIES_S = 1.5
"""How long the Byzantine node sends bad messages."""
WRONG_KEY_AFTER_S = 2.0
TWINS_S = 3.0


def claims_more_than_convergence(subject: Subject) -> bool:
    """Return whether the subject has claims for which `acceptance` adds something to the other campaigns.

    These are a quorum, budgets for the time of each phase of its work (`ticks`), and tolerance of Byzantine nodes.  The
    last counts only for a standalone program with our HTTP API.
    """
    is_signing_command = "byzantine" in subject.tolerates and subject.kind.contract and not subject.kind.hosted
    return subject.quorum is not None or subject.claims_ticks or is_signing_command


def for_own_protocol(campaign: Campaign, subject: Subject, support: Support) -> Campaign | None:
    """Return the adapted campaign, or None if it is not `acceptance` or needs no change.

    `support` says which faults the backend can inject.
    """
    runs_as_written = "byzantine" in subject.offers and not why_no_roster(subject)
    if not (campaign.is_bundled and campaign.name == ACCEPTANCE) or runs_as_written:
        return None
    if not claims_more_than_convergence(subject):
        return None
    byzantine_fault = next(spec for spec in campaign.faults if isinstance(spec, ByzantineSpec))
    signers = _substitute_faults(byzantine_fault, support) if "byzantine" in subject.tolerates else []
    others = [spec for spec in campaign.faults if not isinstance(spec, ByzantineSpec)]
    checks = [check for check in campaign.checks if check.name != "accountability"]  # that needs the mesh's protocol
    if subject.quorum is not None:
        checks.append(CheckSpec(name=read_only.NAME, options={"both_sides": not subject.elects}))
    shows = _shows(subject, has_signer=bool(signers))
    return replace(
        campaign,
        shows=shows,
        faults=(*others, *signers),
        workloads=tuple(replace(spec, rate=spec.rate * RATE_FACTOR) for spec in campaign.workloads),
        checks=tuple(checks),
        fit=replace(campaign.fit, shows=shows, optional=("roster",)),
    )


def _substitute_faults(original: ByzantineSpec, support: Support) -> list[FaultSpec]:
    """Return the faults that replace the Byzantine fault `original`, on the same nodes."""
    capabilities = possible(support)
    nodes, start_s = original.nodes, original.start_s or 0.0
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
    """Return the sentence that says what a passed run shows about this subject."""
    claims = ["converge"]
    if subject.quorum is not None or not why_no_roster(subject):
        claims.append("respect their quorum")
    if subject.claims_ticks:
        claims.append("keep their tick budgets")
    faults = "latency, a Byzantine signer and a partition" if has_signer else "latency and a partition"
    return f"Under {faults}, the nodes {listed(claims)}."
