"""What the Byzantine nodes of a run have done.  The row of their claim says that, because "held" means no more."""

from __future__ import annotations

from collections.abc import Collection, Iterator

from faults.kinds import signer
from faults.kinds.byzantine import Byzantine
from faults.kinds.link import Link
from faults.kinds.twins import Twins
from faults.kinds.wrong_key import UNDER_OWN_NAME, WrongKey
from faults.planned import PlannedFault
from harness.explain.summary import hits_on_subject
from harness.plan.plan import liar_seats
from harness.run.execution import Result

WRONG_KEY, UNKNOWN_KEY, SIGNED_LIES = "a wrong key", "an unknown sender", "signed lies"
STRATEGY = "strategy "
"""Begins the name of a strategy of the reference mesh.  A row only counts these."""
TEST_SIGNATURES = (
    WRONG_KEY,
    SIGNED_LIES,
    signer.WORDS["bad-signature"],
    *(STRATEGY + name for name in ("bad-signature", "forge", "bad-commits", "bad-vote", "forged-votes")),
)
"""An altered frame is not among them, because a transport with TLS drops it before the subject sees it."""


def attacks_in(result: Result) -> list[str]:
    hits = hits_on_subject(result.verdict)
    effective = (planned for planned in result.plan.faults if hits.get(planned.id))
    return sorted({attack for planned in effective for attack in _attacks_of(planned, result)})


def _attacks_of(planned: PlannedFault, result: Result) -> Iterator[str]:
    match planned.fault:
        case Twins():
            yield "twins"
        case WrongKey():
            proofs = (event.evidence for _, event in result.evidence.faults if event.fault == planned.id)
            yield UNKNOWN_KEY if any(UNDER_OWN_NAME in proof for proof in proofs) else WRONG_KEY
        case signer.Signer(lie=lie):
            yield signer.WORDS[lie]
        case Byzantine(strategy=strategy):
            yield STRATEGY + strategy
        case Link() as link if link.byzantine:
            yield "altered or replayed frames"
        case _ if liar_seats([planned]):
            yield SIGNED_LIES


def attack_words(attacks: Collection[str]) -> str:
    """Return for example "twins only; signatures not tested".  Return "" without attacks."""
    if not attacks:
        return ""
    named = [attack for attack in attacks if not attack.startswith(STRATEGY)]
    if strategies := len(attacks) - len(named):
        named.append(f"{strategies} of the mesh's strategies")
    if any(attack in TEST_SIGNATURES for attack in attacks):
        return ", ".join(named)
    return f"{', '.join(named)} only; signatures not tested"
