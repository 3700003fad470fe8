"""A mesh that goes around the relay: no cut holds it, so no verdict on a cut is to be had."""

import sys
from pathlib import Path

import msgspec
import pytest

from harness.backends.local.hosts import missing_here
from harness.plan.campaign import parse_campaign
from harness.plan.compiler import compile_campaign
from harness.run.execution import execute
from harness.subjects.subject import REFERENCE

LAUNCHER = Path(__file__).with_name("bypassing.py")
BYPASSING = msgspec.structs.replace(REFERENCE, name="bypassing", command=(sys.executable, str(LAUNCHER), "{config}"))
CAMPAIGN = b"""
name = "bypassed"
shows = "that a cut which cut nothing is found"
[cluster]
nodes = 2
transports = ["quic", "tcp"]
[load]
duration_s = 2.0
[[workloads]]
type = "gset"
rate = 60
[[faults]]
fault = "cut"
shape = "halves"
start_s = 0.3
"""


@pytest.mark.real_nodes
@pytest.mark.parametrize("transport", ["quic", "tcp"])
def test_a_mesh_that_bypasses_the_relay_is_unknown_and_the_verdict_says_why(transport: str) -> None:
    plan = compile_campaign(parse_campaign(CAMPAIGN, source="bypassed"), 3, source="bypassed", transport=transport)
    if missing_here(plan):
        pytest.skip(missing_here(plan)[0])
    verdict = execute(plan, backend="local", subject=BYPASSING).verdict
    assert verdict.validity == "unknown", verdict
    (unknown,) = (one for one in verdict.results if one.validity != "valid")
    assert unknown.checker == "exposure"
    assert "they advertise their own addresses" in unknown.notes[0]
    assert "although faults blocked every way" in unknown.notes[1]
