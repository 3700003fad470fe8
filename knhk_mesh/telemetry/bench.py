"""Measures what a signature check costs, and a commit with few or many operations.  As a program, it prints JSON."""

from __future__ import annotations

import json
import statistics
import time
from collections.abc import Callable
from functools import partial

from knhk_mesh.crdt import TYPES
from knhk_mesh.crdt.dot import Stamp
from knhk_mesh.formats.commits import (
    INCARNATION_BYTES,
    NO_COMMIT,
    Commit,
    Operation,
    make_commit,
    network_id,
    open_commit,
)
from knhk_mesh.identity import SEED_BYTES, Signer, verify

OPERATIONS = (1, 8, 64)
"""The operations in the commits that are measured."""
COMMIT_TURNS = 100
COMMITS_PER_TURN = 5
NETWORK = network_id("bench")


def measure_commits() -> dict[str, object]:
    """Return the median ns of one signature check, and of one commit by the number of its operations.

    A commit is verified, decoded and applied to a set.  A merge does that too, and also enters the commit in the log.
    """
    commits = {operations: _commit_of(operations) for operations in OPERATIONS}
    signed = commits[1]
    check_signature = partial(verify, signed.author, signed.wire.header, signed.wire.signature)
    signature_ns: list[float] = []
    commit_ns: dict[int, list[float]] = {operations: [] for operations in OPERATIONS}
    for _ in range(COMMIT_TURNS):
        signature_ns.append(_time_of_one(check_signature))
        for operations, commit in commits.items():
            commit_ns[operations].append(_time_of_one(partial(verify_and_apply, commit)))
    return {
        "signature_ns": statistics.median(signature_ns),
        "commit_ns": {operations: statistics.median(readings) for operations, readings in commit_ns.items()},
    }


def _commit_of(operations: int) -> Commit:
    return make_commit(
        Signer(bytes(SEED_BYTES)),
        network=NETWORK,
        incarnation=bytes(INCARNATION_BYTES),
        seq=0,
        prev=NO_COMMIT,
        deps=(),
        clock=1,
        operations=[Operation("set", "gset", "add", element) for element in range(operations)],
    )


def verify_and_apply(sent: Commit) -> object:
    """Open a commit as its receiver does, and return a new set with its operations."""
    commit = open_commit(NETWORK, sent.wire)
    target = TYPES["gset"]()
    for index, operation in enumerate(commit.operations):
        target.apply(operation.action, operation.value, Stamp(commit.clock, commit.author, (commit.id, index)))
    return target


def _time_of_one(work: Callable[[], object]) -> float:
    return cpu_ns(lambda: [work() for _ in range(COMMITS_PER_TURN)]) / COMMITS_PER_TURN


def cpu_ns(work: Callable[[], object]) -> float:
    """The processor time of `work` in ns.  Other processes do not count."""
    begun = time.thread_time_ns()
    work()
    return time.thread_time_ns() - begun


if __name__ == "__main__":
    print(json.dumps(measure_commits()))
