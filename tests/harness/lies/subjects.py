"""The store of `qbft` as each kind of subject, and campaigns that tell it one lie."""

import json
import sys
from pathlib import Path

import pytest

from checkers.exposure.lies import LIED
from harness.fit.fit import RunTarget, plan_for
from harness.plan.bundled import bundled
from harness.plan.campaign import parse_campaign, read_campaign
from harness.run.execution import execute
from harness.subjects.subject import read_subject
from tests.harness.lockstep.odd_subject import needs_virtual_time

HERE = Path(__file__).parent
MAELSTROM = pytest.param("maelstrom", marks=needs_virtual_time)
MAELSTROM_AT_NIGHT = pytest.param("maelstrom", marks=[needs_virtual_time, pytest.mark.nightly])
FORGED_VOTES = """
name = "forged-votes"
shows = "One peer gets another block, and votes for it in all names."
cluster = { nodes = 4 }
load = { duration_s = 1.5 }
workloads = [{ type = "register", objects = 1, rate = 12, reads = 0.2 }]
[[faults]]
fault = "lie"
start_s = 0.3
node = 3
peers = [0]
kind = "propose"
changes = [{ how = "drop", field = ["block", "txs"], value = 0 }]
others = "forged"
backing = "at-once"
"""


def qbft(directory, variant="Node", form="class", *arguments, **keys):
    """`form` is "class", "maelstrom", or the wire of the asyncio program."""
    keys = {"name": "qbft", "types": ["register"], "tolerates": ["byzantine"], "offers": ["decisions"]} | keys
    if form == "class":
        keys["python"] = variant if ":" in variant else f"qbft:{variant}"
    elif form == "maelstrom":
        keys |= {"maelstrom": [sys.executable, "-S", str(HERE / "qbft_program.py"), variant, *arguments]}
        keys |= {"types": ["lin-kv"]}
    else:
        keys |= {"adapter": "qbft_adapter.py", "durable": False, "options.wire": form, "options.variant": variant}
    for file in ("qbft.py", "hosted.py", "qbft_adapter.py", "wrong_hooks.py"):
        if not (directory / file).exists():
            (directory / file).write_bytes((HERE / file).read_bytes())
    file = directory / "subject.toml"
    file.write_text("".join(f"{key} = {json.dumps(value)}\n" for key, value in keys.items()))
    return RunTarget(subject=read_subject(file))


def plan_of(campaign, where, seed=0):
    """`campaign` is the name of a bundled one, or a text."""
    read = read_campaign(bundled()[campaign]) if campaign in bundled() else parse_campaign(campaign.encode(), source="")
    return plan_for(read, seed, where, source=read.name)


def run(plan, where):
    return execute(plan, subject=where.subject, repeat=False)


def lies_in(result):
    return [(event.t, event.node, event.data["peer"], event.data["rest"]) for event in result.evidence.told(LIED)]
