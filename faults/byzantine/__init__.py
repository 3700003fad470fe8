"""Byzantine nodes: a real node with a real key, whose frames are changed before they are sent.

`Liar` wraps a node and has the same methods, so every program that runs a node can run a Byzantine one.  While a
Byzantine fault is in force, its strategy sees each received frame, each sent frame and each gossip round.  A strategy
can change, drop or add frames.  Several strategies can be in force at once.  Each module explains its strategies, and
how the mesh defends itself:

    commits      equivocate, forge, bad-signature, clocks, slander, vouch
    pasts        deep, wide, orphan, scatter
    frames       replay, inflate, behind, withhold, selective, garbage, flood, silent, lie-latency
    votes        double-vote, bad-vote, double-propose, late-propose, hollow-propose, short-certificate
    records      sybil
    flaws/       bad-commits, too-wide, three-branches, lone-fork, forged-votes, bad-certificates, bad-frames,
                 bad-records
    strategies   mix: changes to another of these strategies every few rounds; `NOT_MIXED` are left out

Strategies write only to the object `LIARS`, so they do not change the values that clients read.  They report to the
harness every commit that a correct node may accept, and those that it must refuse.  The checkers need this evidence.
"""

from faults.byzantine.liar import LIARS, Liar
from faults.byzantine.strategies import STRATEGIES

__all__ = ["LIARS", "STRATEGIES", "Liar"]
