"""Bugs that show only if a program gets what Maelstrom sends: zeros, repeated values, and several keys at once."""

import json
import sys
from contextlib import suppress
from pathlib import Path
from random import Random
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from harness.fit.fit import RunTarget, plan_for
from harness.plan.campaign import campaign_from
from harness.run.execution import execute
from harness.subjects.maelstrom.conversations import Memory
from harness.subjects.maelstrom.logs import poll
from harness.subjects.subject import read_subject
from tests.harness.lockstep.odd_subject import needs_virtual_time

pytestmark = needs_virtual_time
NODE = Path(__file__).with_name("single_node.py")


def validity(directory, workload, bug, seed=0, **changes):
    file = directory / "subject.toml"
    command = json.dumps([sys.executable, "-S", str(NODE), bug])
    file.write_text(f'name = "p"\nmaelstrom = {command}\ntypes = ["{workload}"]\n')
    subject = read_subject(file)
    reads = 0.0 if workload == "g-counter" else 0.5  # this node's empty counter looks like an empty set
    load = {"type": subject.types[0], "rate": 200, "reads": reads, "objects": 4, "clients": 2}
    tables = {"name": "x", "shows": "x", "cluster": {"nodes": 1}, "load": {"duration_s": 0.6}, "workloads": [load]}
    plan = plan_for(campaign_from(tables, source="x"), seed, RunTarget("sim", subject), source="x")
    return execute(replace(plan, **changes), subject=subject, repeat=False).verdict.validity


@pytest.mark.parametrize(
    ("workload", "bugs"),
    [
        ("broadcast", ["zero-is-nothing"]),
        ("g-counter", ["zero-is-nothing"]),
        ("lin-kv", ["zero-is-nothing", "ignores-repeats"]),
        ("txn-list-append", ["zero-is-nothing", "ignores-repeats"]),
        ("kafka", ["ignores-repeats", "greatest-offset", "needs-a-key", "last-key-only", "one-commit"]),
    ],
)
def test_each_bug_is_found_and_the_correct_node_passes(tmp_path, workload, bugs):
    assert validity(tmp_path, workload, "none") == "valid"
    for bug in bugs:  # so short a run shows "one-commit" with half of the seeds
        assert any(validity(tmp_path, workload, bug, seed) == "invalid" for seed in range(4)), bug


def test_a_poll_asks_for_several_keys_at_different_offsets():
    def asked_for(random):
        memory, asked = Memory([["log0", "log0-2"]], random), []
        for offset in (0, 3, 3, 3):
            conversation = poll(SimpleNamespace(object="log0", value=offset), memory)
            with suppress(StopIteration):
                request = next(conversation)
                while True:
                    offsets = request.fields["offsets"]
                    asked.append(offsets)
                    request = conversation.send(
                        {"msgs": {key: list(enumerate(range(9)))[at:] for key, at in offsets.items()}}
                    )
        return asked[2:]

    others = {offsets["2"] for offsets in asked_for(Random(0))}
    assert len(others) > 1 and others <= set(range(9)) - {3}


@pytest.mark.parametrize("bug", ["last-key-only", "needs-a-key"])
def test_a_plan_without_groups_of_logs_names_one_key_in_each_request(tmp_path, bug):
    assert validity(tmp_path, "kafka", bug, log_groups=()) == "valid"
