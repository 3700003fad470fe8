"""The rules about the steps of a node.  Each module has a model of one contract of the mesh, and names its source.

A model is simpler and slower than the mesh's code.  It takes the mesh's constants, and as little else as it can.
"""

from __future__ import annotations

from collections.abc import Mapping

from harness.backends.simulator.audit.rules.answers import Answers
from harness.backends.simulator.audit.rules.buffers import Buffers
from harness.backends.simulator.audit.rules.discovery import Greetings
from harness.backends.simulator.audit.rules.frames import Frames
from harness.backends.simulator.audit.rules.gossip import Gossip
from harness.backends.simulator.audit.rules.quotas import Quotas
from harness.backends.simulator.audit.rules.reachability import Reachability
from harness.backends.simulator.audit.rules.release import Release
from harness.backends.simulator.audit.rules.selection import Selection
from harness.backends.simulator.audit.rules.silent_peers import SilentPeers
from harness.backends.simulator.audit.rules.standing import Standing
from harness.backends.simulator.audit.rules.votes import Voting
from harness.backends.simulator.audit.rules.waits import Waits
from harness.backends.simulator.audit.step import Rule
from knhk_mesh.identity import AgentId
from knhk_mesh.node import Node


def rules_for(node: Node, peers: Mapping[AgentId, Node]) -> list[Rule]:
    """The rules of a new process.  A rule may rely on what the rules before it have checked."""
    kinds = [Frames, Release, Quotas, Standing, Reachability, Selection, Gossip, Buffers, Answers]
    if node.config.roster is not None:
        kinds.append(Voting)
    if node.discovery is not None:
        kinds += [Greetings, SilentPeers]
    return [*(kind(node) for kind in kinds), Waits(node, peers)]
