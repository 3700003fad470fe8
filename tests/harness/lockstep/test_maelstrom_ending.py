"""After the heal a Maelstrom program gets no request for a while, and then each node's first read counts."""

import json
import sys

import pytest
from msgspec.structs import replace

from harness.explain.render import failing_anomalies
from harness.fit.fit import RunTarget, plan_for
from harness.plan.campaign import parse_campaign
from harness.plan.limits import SECOND
from harness.run.execution import execute
from harness.subjects.subject import read_subject
from tests.harness.lockstep.odd_subject import needs_virtual_time

PROGRAM = """
# One node that shows a write only after `delay_s`, and only if `reads` reads have come since the write.
import json, sys, time

delay_s, reads, workload = float(sys.argv[1]), int(sys.argv[2]), sys.argv[3]
writes, reads_so_far = [], 0
for line in sys.stdin:
    message = json.loads(line)
    body = message["body"]
    reply = {"type": body["type"] + "_ok", "in_reply_to": body["msg_id"]}
    if body["type"] in ("add", "broadcast", "send"):
        if body["type"] == "send":
            reply["offset"] = sum(old["key"] == body["key"] for _, _, old in writes)
        writes.append((time.monotonic(), reads_so_far, body))
    elif body["type"] in ("read", "poll"):
        shown = [old for at, then, old in writes if time.monotonic() >= at + delay_s and reads_so_far >= then + reads]
        reads_so_far += 1
        if workload == "kafka":
            logs = {key: [old["msg"] for old in shown if old["key"] == key] for key in body["offsets"]}
            reply["msgs"] = {key: list(enumerate(logs[key]))[at:] for key, at in body["offsets"].items()}
        elif workload.endswith("counter"):
            reply["value"] = sum(old["delta"] for old in shown)
        elif workload == "broadcast":
            reply["messages"] = [old["message"] for old in shown]
        else:
            reply["value"] = [old["element"] for old in shown]
    elif body["type"] == "list_committed_offsets":
        reply["offsets"] = {}
    print(json.dumps({"src": message["dest"], "dest": message["src"], "body": reply}), flush=True)
"""
CAMPAIGN = """
name = "x"
shows = "A few writes."
cluster = {{ nodes = 1, deadline_s = {deadline_s} }}
load = {{ duration_s = 0.3 }}
workloads = [{{ type = "{type}", rate = 20, reads = 0.0 }}]
"""


def planned(directory, workload, *, delay_s=0, reads=0, deadline_s=1, backend="sim"):
    command = [sys.executable, "-S", "-c", PROGRAM, str(delay_s), str(reads), workload]
    file = directory / "subject.toml"
    file.write_text(f'name = "p"\nmaelstrom = {json.dumps(command)}\ntypes = ["{workload}"]\n')
    subject = read_subject(file)
    text = CAMPAIGN.format(type=subject.types[0], deadline_s=deadline_s)
    return plan_for(parse_campaign(text.encode(), source="x"), 0, RunTarget(backend, subject), source="x"), subject


def verdict_of(directory, workload, **how):
    plan, subject = planned(directory, workload, **how)
    return execute(plan, subject=subject, repeat=False).verdict


@needs_virtual_time
@pytest.mark.parametrize("workload", ["broadcast", "g-set", "g-counter", "pn-counter"])
def test_a_node_that_only_a_read_brings_up_to_date_is_invalid(tmp_path, workload):
    assert verdict_of(tmp_path, workload, reads=1).validity == "invalid"
    assert verdict_of(tmp_path, workload, delay_s=9.5).validity == "valid"


@needs_virtual_time
def test_a_longer_deadline_makes_the_quiet_time_longer(tmp_path):
    assert "counter/out-of-bounds" in failing_anomalies(verdict_of(tmp_path, "g-counter", delay_s=12))
    assert verdict_of(tmp_path, "g-counter", delay_s=12, deadline_s=13).validity == "valid"


@needs_virtual_time
def test_a_log_is_polled_for_ten_more_seconds(tmp_path):
    assert verdict_of(tmp_path, "kafka", delay_s=18, reads=3).validity == "valid"
    assert verdict_of(tmp_path, "kafka", delay_s=22).validity == "invalid"


@needs_virtual_time
def test_a_plan_without_a_quiet_time_repeats_its_reads(tmp_path):
    plan, subject = planned(tmp_path, "g-counter", reads=1)
    assert execute(replace(plan, quiet=None), subject=subject).verdict.validity == "valid"


@pytest.mark.real_nodes
@pytest.mark.parametrize(("reads", "validity"), [(0, "valid"), (1, "invalid")])
def test_the_first_read_counts_in_real_time_too(tmp_path, reads, validity):
    plan, subject = planned(tmp_path, "g-counter", reads=reads, backend="local")
    assert plan.quiet.for_ns == 10 * SECOND
    plan = replace(plan, quiet=replace(plan.quiet, for_ns=SECOND // 10))
    verdict = execute(plan, backend="local", subject=subject).verdict
    assert verdict.validity == validity or verdict.load == "outside"
