"""Strategies that send commits without the commits that they depend on, or many new chains.

deep      sends long chains without their first commit. The chains wait in the receivers' buffers.
wide      sends commits with hundreds of dependencies that do not exist.
orphan    sends invalid commits to one peer, and their valid parent to the others. A correct node that forwards the
          parent must not be suspected because of the invalid commits.
scatter   sends a new chain to each peer, so that no peer has the chains that the others know.
"""

from __future__ import annotations

from faults.byzantine.attacker import Attacker, Chain, Strategy
from knhk_mesh.effects import Effect, Instant
from knhk_mesh.formats.commits import DEPENDENCIES_MAX, Commit
from knhk_mesh.ledger.log import CLOCK_ALLOWANCE_MS

DEEP = 128
WIDE_A_ROUND = 4
ORPHANS_A_ROUND = 6


class Deep(Strategy):
    """Sends chains without their first commit.  They wait in the buffers of the receivers."""

    def round(self, now: Instant) -> list[Effect]:
        """Send DEEP commits, each of which depends on the one before.  The first commit of the chain is not sent."""
        chain = Chain(self.attacker)
        commits: list[Commit] = []
        for _ in range(DEEP + 1):
            commits.append(chain.next(now))
            chain.advance(commits[-1])
        self.attacker.lies += 1
        return self.attacker.together(self.attacker.peers, [commit.wire for commit in commits[1:]])


class Wide(Strategy):
    """Sends commits with many dependencies that do not exist."""

    def round(self, now: Instant) -> list[Effect]:
        """Send WIDE_A_ROUND commits with the greatest number of dependencies that is allowed."""
        attacker = self.attacker
        found: list[Effect] = []
        for _ in range(WIDE_A_ROUND):
            made_up = [attacker.random.getrandbits(256).to_bytes(32, "big") for _ in range(DEPENDENCIES_MAX)]
            found += attacker.deltas(attacker.some(2), [Chain(attacker).next(now, deps=made_up).wire])
        attacker.lies += 1
        return found


class Orphan(Strategy):
    """Sends invalid commits to one peer, and their valid parent to the others.

    A correct node that forwards the parent must not be suspected because of the invalid commits.
    """

    def __init__(self, attacker: Attacker) -> None:
        super().__init__(attacker)
        self._chain = Chain(attacker)

    def round(self, now: Instant) -> list[Effect]:
        """Send the invalid commits to one peer, and their parent to the others.

        The clocks of the invalid commits are too high.
        """
        attacker = self.attacker
        parent = self._chain.next(now)
        attacker.tell(parent)
        self._chain.advance(parent)
        too_far = (CLOCK_ALLOWANCE_MS << 16) + 1
        children = [self._chain.next(now, deps=[], clock_ahead=too_far + number) for number in range(ORPHANS_A_ROUND)]
        for child in children:
            attacker.tell_flawed(child.wire, "a clock too far ahead")
        victim, *others = attacker.some(len(attacker.peers))
        attacker.lies += 1
        bad = attacker.together([victim], [child.wire for child in children])
        return [*bad, *attacker.deltas(others, [parent.wire])]


class Scatter(Strategy):
    """Sends a new chain to each peer, so that no peer has the chains that the others know."""

    def round(self, now: Instant) -> list[Effect]:
        """Send each peer the first commit of another new chain."""
        attacker = self.attacker
        found: list[Effect] = []
        for peer in attacker.peers:
            commit = Chain(attacker).next(now, deps=[])
            attacker.tell(commit)
            found += attacker.deltas([peer], [commit.wire])
        attacker.lies += 1
        return found
