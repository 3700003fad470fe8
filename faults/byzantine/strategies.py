"""All strategies of Byzantine nodes, by the names that campaigns use."""

from __future__ import annotations

from faults.byzantine import commits, frames, pasts, records, votes
from faults.byzantine.attacker import Attacker, Strategy
from faults.byzantine.flaws.branches import LoneFork, ThreeBranches
from faults.byzantine.flaws.certificates import BadCertificates
from faults.byzantine.flaws.commits import BadCommits, TooWide
from faults.byzantine.flaws.frames import BadFrames
from faults.byzantine.flaws.records import BadRecords
from faults.byzantine.flaws.votes import ForgedVotes
from knhk_mesh.effects import Effect, Instant, Send
from knhk_mesh.identity import AgentId

VOLLEYS: dict[str, type[Strategy]] = {
    "bad-commits": BadCommits,
    "too-wide": TooWide,
    "three-branches": ThreeBranches,
    "lone-fork": LoneFork,
    "forged-votes": ForgedVotes,
    "bad-certificates": BadCertificates,
    "bad-frames": BadFrames,
    "bad-records": BadRecords,
}
"""The strategies of `faults.byzantine.flaws`, which try each check of a correct node."""

_SINGLE: dict[str, type[Strategy]] = {
    "equivocate": commits.Equivocate,
    "forge": commits.Forge,
    "bad-signature": commits.BadSignature,
    "clocks": commits.Clocks,
    "deep": pasts.Deep,
    "wide": pasts.Wide,
    "orphan": pasts.Orphan,
    "scatter": pasts.Scatter,
    "slander": commits.Slander,
    "vouch": commits.Vouch,
    "replay": frames.Replay,
    "inflate": frames.Inflate,
    "behind": frames.Behind,
    "withhold": frames.Withhold,
    "selective": frames.Selective,
    "garbage": frames.Garbage,
    "flood": frames.Flood,
    "silent": frames.Silent,
    "lie-latency": frames.LieLatency,
    "hollow-propose": votes.HollowPropose,
    "short-certificate": votes.ShortCertificate,
    "double-vote": votes.DoubleVote,
    "bad-vote": votes.BadVote,
    "double-propose": votes.DoublePropose,
    "late-propose": votes.LatePropose,
    "sybil": records.Sybil,
    **VOLLEYS,
}
SHUNNED = ("forge", "bad-signature", "clocks", "orphan", "slander", "garbage", "flood")
"""Strategies after which peers may suspect the node.  Peers ignore a suspected node for some time."""

PROVEN = ("equivocate", "double-propose")
"""Strategies that let peers prove the node Byzantine from the first round on.  Peers ignore a proven node for ever."""

NOT_ALONE = ("vouch", "sybil")
"""Strategies that need another node that is already proven Byzantine, or discovery."""

NOT_MIXED = (*NOT_ALONE, "bad-vote", *VOLLEYS)
"""Strategies that `Mix` leaves out.  A new strategy belongs here, because a stored plan with `mix` must replay."""

ROUNDS_EACH = 5


class Mix(Strategy):
    """Follows each strategy except NOT_MIXED for ROUNDS_EACH rounds, in an order that the seed draws.

    Strategies without consequences come first, then SHUNNED, then PROVEN.  Otherwise peers would ignore the later
    strategies.
    """

    def __init__(self, attacker: Attacker) -> None:
        super().__init__(attacker)
        self._strategies = {name: make(attacker) for name, make in _SINGLE.items() if name not in NOT_MIXED}
        self._left: list[str] = []
        self._now = Strategy(attacker)
        self._rounds = 0

    def _order(self) -> list[str]:
        """The strategies in a new random order, to be used from the last to the first.

        Those that make peers ignore the node are in front, so they are used last.
        """
        drawn = {name: self.attacker.random.random() for name in self._strategies}
        return sorted(drawn, key=lambda name: (name not in PROVEN, name not in SHUNNED, drawn[name]))

    def round(self, now: Instant) -> list[Effect]:
        """Do a round of the present strategy.  Every ROUNDS_EACH rounds, change to the next strategy first."""
        if self._rounds % ROUNDS_EACH == 0:
            self._left = self._left or self._order()
            self._now = self._strategies[self._left.pop()]
            self._now.begins()
        self._rounds += 1
        return self._now.round(now)

    def sends(self, now: Instant, effect: Send) -> list[Effect]:
        """Pass a frame that the node sends to the present strategy.  Returns the frames to send instead."""
        return self._now.sends(now, effect)

    def hears(self, now: Instant, peer: AgentId, frame: bytes) -> tuple[bool, list[Effect]]:
        """Pass a received frame to the present strategy.

        Returns whether the node may process the frame, and frames to send in addition.
        """
        return self._now.hears(now, peer, frame)


STRATEGIES: dict[str, type[Strategy]] = {**_SINGLE, "mix": Mix}
"""Every strategy by its name.  The package's docstring says what each does."""
