"""The writes of Byzantine nodes.  No client has sent them, so only the nodes' reports to the harness show them."""

from __future__ import annotations

from collections.abc import Iterator

from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.history import Invoke
from checkers.types import TYPES


def byzantine_writes(evidence: Evidence, name: str, type: str) -> Iterator[Operation]:
    """Yield the writes to an object, as operations that began with the run and never ended."""
    for commit in evidence.told("committed"):
        if commit.node in evidence.correct:
            continue
        for operation in commit.data["operations"]:
            if (operation["object"], operation["type"]) == (name, type):
                action, value = operation["action"], TYPES[type].asked(operation)
                invoke = Invoke(
                    op=-1, process="", node=commit.node, t=0, intended=0, object=name, action=action, value=value
                )
                yield Operation.never_ended(commit.number, invoke)
