import json
import sys
from pathlib import Path

import pytest

import knhk
from harness.backends.simulator.lockstep.kernel.probe import why_impossible

needs_virtual_time = pytest.mark.skipif(why_impossible() is not None, reason=str(why_impossible()))
NODE = Path(__file__).with_name("odd_node.py")
CAMPAIGN = """
name = "odd"
shows = "A few broadcasts."
cluster = { nodes = 2, deadline_s = 0.5 }
load = { duration_s = 0.5 }
workloads = [{ type = "gset", rate = 10 }]
"""


def odd_subject(directory, way, *, node=NODE, **keys):
    """Write the file of a subject that runs `odd_node` in this way."""
    keys |= {"name": "odd", "types": ["broadcast"], "maelstrom": [sys.executable, "-S", str(node), way]}
    file = directory / "odd.toml"
    file.write_text("".join(f"{key} = {json.dumps(value)}\n" for key, value in keys.items()))
    return file


def odd_campaign(directory):
    file = directory / "campaign.toml"
    file.write_text(CAMPAIGN)
    return file


def run_odd(directory, way, **keys):
    return knhk.run(
        odd_campaign(directory), seed=1, subject=odd_subject(directory, way, **keys), store=directory / "store"
    )


def log_of(run, node):
    return [event.data["text"] for event in run.evidence.told("log") if event.node == node]


def lives_of(run, node):
    """Return what each life of the node has seen at its start."""
    return [json.loads(line) for line in log_of(run, node) if line.startswith("{")]
