"""Lists the attacks that the Byzantine nodes of a run carried out, for the summary of the claim `byzantine`.

That claim holds only if an attack on signatures was among them.  Otherwise a row with a narrower name, such as
"byzantine: twins", says what has held.  A worker calls `attacks_in` for each run, and `claim_rows` describes the union.
"""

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
"""The prefix for an attack strategy of the reference mesh.  The summary counts these, and does not name them."""
SIGNATURE_ATTACKS = (
    WRONG_KEY,
    SIGNED_LIES,
    signer.WORDS["bad-signature"],
    *(STRATEGY + name for name in ("bad-signature", "forge", "bad-commits", "bad-vote", "forged-votes")),
)
"""The attacks that test whether the subject verifies signatures.  An altered frame is not among them, because a
transport with TLS drops it before the subject sees it."""


def attacks_in(result: Result) -> list[str]:
    """Return the sorted names of the attacks that took effect in a run."""
    hits = hits_on_subject(result.verdict)
    effective = (planned for planned in result.plan.faults if hits.get(planned.id))
    return sorted({attack for planned in effective for attack in _attacks_of(planned, result)})


def _attacks_of(planned: PlannedFault, result: Result) -> Iterator[str]:
    """Yield the name of the attack that a fault is, or nothing for a fault that is not Byzantine."""
    match planned.fault:
        case Twins():
            yield "twins"
        case WrongKey():
            event_evidence = (event.evidence for _, event in result.evidence.faults if event.fault == planned.id)
            yield UNKNOWN_KEY if any(UNDER_OWN_NAME in evidence for evidence in event_evidence) else WRONG_KEY
        case signer.Signer(lie=lie):
            yield signer.WORDS[lie]
        case Byzantine(strategy=strategy):
            yield STRATEGY + strategy
        case Link() as link if link.byzantine:
            yield "altered or replayed frames"
        case _ if liar_seats([planned]):  # any other fault that makes a node forge and sign its messages
            yield SIGNED_LIES


def has_attack_on_signatures(attacks: Collection[str]) -> bool:
    return any(attack in SIGNATURE_ATTACKS for attack in attacks)


def describe_attacks(attacks: Collection[str]) -> str:
    """Return a phrase such as "twins, a wrong key", or "" if there were no attacks."""
    named = [attack for attack in attacks if not attack.startswith(STRATEGY)]
    if strategies := len(attacks) - len(named):
        named.append(f"{strategies} of the mesh's strategies")
    return ", ".join(named)
