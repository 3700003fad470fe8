"""The short runs that each guest makes.  This file runs in the guest, with the installed package, beside the examples.

It prints one line of JSON for each check.
"""

import argparse
import json
import os
import runpy
from pathlib import Path
from typing import NamedTuple

import knhk

PARTITION = {"fault": "partition", "shape": "isolate-one", "start_s": 0.3, "duration_s": 1}
# If the leader of etcd is cut off, nothing succeeds until the others have elected a new one. That takes up to 2 s.
LONG_PARTITION = PARTITION | {"duration_s": 2.5}
POWER_LOSS = {"fault": "kill", "disk": "lose-unsynced", "nodes": [0], "start_s": 1.4, "duration_s": 0.2}
SKEW = {"fault": "skew", "mode": "offset", "offset_ms": 3_600_000, "nodes": [0], "start_s": 0.5, "duration_s": 1}
REAL_FAULTS = (
    SKEW,
    PARTITION | {"start_s": 2},
    {"fault": "pause", "nodes": [1], "start_s": 4, "duration_s": 0.5},
    {"fault": "slow-disk", "nodes": [2], "delay_ms": 50, "start_s": 5, "duration_s": 3},
    {"fault": "link", "latency_ms": 20, "start_s": 7, "duration_s": 1},
    POWER_LOSS | {"start_s": 9},
)
MAELSTROM_WORKLOADS = (
    "echo", "unique-ids", "broadcast", "g-set", "g-counter", "pn-counter", "lin-kv", "kafka", "txn-list-append",
    "txn-rw-register",
)  # fmt: skip


class Check(NamedTuple):
    """The run must be valid, unless it `finds` an anomaly.  The load is fitted to the subject's type."""

    subject: str | None
    faults: tuple[dict, ...] = (PARTITION,)
    finds: str | None = None
    backend: str = "sim"
    seconds: float = 2
    rate: int = 20


MAELSTROM = {
    f"{language}-{workload}": Check(f"maelstrom/build/{language}-{workload}.toml")
    for language in ("go", "python")
    for workload in MAELSTROM_WORKLOADS
}
CHECKS = {
    "mesh": Check(None),
    "asyncio": Check("async-set/subject.toml"),
    "etcd": Check("etcd/subject.toml", (LONG_PARTITION, POWER_LOSS | {"start_s": 3.5}), seconds=4, rate=10),
    "sentinel": Check("sentinel/subject.toml"),
    "postgres": Check("postgres/subject.toml", (POWER_LOSS,)),
    "image": Check("etcd/image.toml", (LONG_PARTITION, SKEW), seconds=4, rate=10),
    **MAELSTROM,
    "go-broadcast-bug": Check("maelstrom/build/go-broadcast-bug.toml", finds="lost-write"),
    "local": Check("etcd/subject.toml", REAL_FAULTS, backend="local", seconds=10, rate=5),
}


def run(name, check):
    campaign = knhk.campaign(
        name,
        cluster={"nodes": 3},
        load={"duration_s": check.seconds},
        workloads=[{"type": "gset", "objects": 1, "rate": check.rate}],
        faults=list(check.faults),
        fit={"enabled": True},
    )
    # With seed 0, the harness would make a second run by itself.
    return knhk.run(campaign, seed=1, subject=check.subject, backend=check.backend, store="store")


def problem_of(result, check):
    found = sorted({anomaly.name for checker in result.verdict.results for anomaly in checker.anomalies})
    is_expected = check.finds in found if check.finds else result.verdict.validity == "valid"
    if not is_expected:
        notes = [note for part in (result.verdict, *result.verdict.results) for note in part.notes]
        return f"it is {result.verdict.validity}, with the anomalies {found} and the notes {notes}"
    if len(result.plan.faults) < len(check.faults):
        return "a fault was left out"
    return None


def carry_out(name, *, repeats):
    check = CHECKS[name]
    try:
        result = run(name, check)
        problem = problem_of(result, check)
        if repeats and result.trace_hash and knhk.replay(result, store="store").trace_hash != result.trace_hash:
            problem = "its replay has another trace" + (f", and {problem}" if problem else "")
    except Exception as error:  # the other checks shall still run
        return {"check": name, "problem": f"{type(error).__name__}: {error}", "trace": None}
    return {"check": name, "problem": problem, "trace": result.trace_hash}


def write_maelstrom_subjects():
    """The program in Go was built outside."""
    example = runpy.run_path("maelstrom/build.py")
    for program in example["PROGRAMS"]:
        for planted in (False, True):
            example["write_subject"](program, Path("maelstrom/build"), planted=planted)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("checks", nargs="+", choices=CHECKS)
    parser.add_argument("--repeat", action="store_true", help="replay each simulated run, and compare the traces")
    options = parser.parse_args()
    os.environ["KNHK_IMAGE_ARCHIVES"] = str(Path("etcd.tar").resolve())
    write_maelstrom_subjects()
    for name in options.checks:
        print(json.dumps(carry_out(name, repeats=options.repeat)), flush=True)


if __name__ == "__main__":
    main()
