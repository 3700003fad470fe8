"""A restart forgets nothing: a node that is made from the journal knows what the node that wrote it knew."""

from __future__ import annotations

from harness.backends.simulator.audit.broken import expect
from knhk_mesh.node import Node


def check_restart(before: Node, after: Node) -> None:
    """`after` was made from all records of `before`, and has not started yet."""
    if before.config.roster != after.config.roster:  # a new epoch begins without enrolments
        return
    expected, found = lasting_state(before), lasting_state(after)
    for name, value in expected.items():
        expect(found[name], value, f"a restart keeps {name}")


def lasting_state(node: Node) -> dict[str, object]:
    replica, member = node.replica, node.member
    log = replica.log
    lasting: dict[str, object] = {
        "the incarnation": replica.incarnation,
        "the held commits": set(log.held),
        "the accepted commits": set(log.accepted),
        "the proofs": log.proofs.keys(),
        "the root": log.root(),
        "whether the node has commits to hand over": replica.last_own is not None,
        "the objects": {key: (state.summary(), state.value()) for key, state in replica.state.data.items()},
        "the enrolments": member.enrolment._enrolled,
    }
    if member.voter is not None and member.ballots is not None:
        lasting["the votes"] = dict(member.voter._given)
        lasting["the certificates"] = dict(member.ballots.certificates)
        lasting["the certified slots"] = set(member.ballots._certified)
    if member._rosters is not None:
        lasting["the last complete epoch"] = member._rosters.complete_in
    if node.discovery is not None:
        lasting["the peer records"] = node.discovery.table.records
        lasting["the forgotten members"] = dict(node._authors.former._records)
    return lasting
