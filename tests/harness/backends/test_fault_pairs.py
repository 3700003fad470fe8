"""Each fault holds, and is observed, while another fault begins or ends on the same node or link."""

import sys
from itertools import product
from pathlib import Path

import msgspec
import pytest

from faults.capability import Need
from faults.kinds import KINDS
from faults.kinds.byzantine import Byzantine
from faults.kinds.cut import Cut
from faults.kinds.disconnect import Disconnect
from faults.kinds.kill import Kill
from faults.kinds.lag import Lag
from faults.kinds.link import Link
from faults.kinds.pause import Pause
from faults.kinds.restart import Restart
from faults.kinds.skew import Skew
from faults.planned import At
from harness.backends.simulator.faults import HANDLERS
from harness.backends.simulator.host import WALL_START_NS, Host
from harness.cli import commands
from harness.cli.parser import main
from harness.run.execution import execute
from tests.further_cases import nightly
from tests.harness.backends.test_long_life import PAIRED
from tests.harness.backends.test_simulated_twins import TWINS
from tests.harness.backends.test_simulator import evidence, plan_with
from tests.harness.run.test_leases import PAUSE
from tests.harness.run.test_members import REPLACE, SLOW_DISK

MS = 1_000_000
LINKS = tuple(link for peer in (1, 2, 3) for link in ((0, peer), (peer, 0)))
FAULTS = {
    "cut": Cut(links=LINKS),
    "link": Link(links=LINKS, latency_ms=40.0),
    "disconnect": Disconnect(nodes=(0,)),
    "pause": Pause(nodes=(0,)),
    "kill": Kill(nodes=(0,)),
    "restart": Restart(nodes=(0,)),
    "lag": Lag(nodes=(0,)),
    "skew": Skew(nodes=(0,), offset_ms=-60_000.0),
    "byzantine": Byzantine(nodes=(0,), strategy="silent"),
}
REFUSED = ({"kill"}, {"restart"}, {"kill", "restart"}, {"kill", "byzantine"}, {"restart", "byzantine"})
PAIRS = [pair for pair in product(FAULTS, FAULTS) if set(pair) not in REFUSED]
USUAL_PAIRS = [(first, second) for first, second in PAIRS if first in (second, "skew") or second == "kill"]
"""Each fault with itself, under a skew, and before a kill."""


def test_every_kind_is_paired():
    paired = {*FAULTS, *(kind["fault"] for kind in (*PAIRED, TWINS, REPLACE, SLOW_DISK, PAUSE))}
    paired.add("old-messages")  # it lasts for no time, and tests/harness/ambush/ has it under the others
    paired |= {"liar", "lie"}  # they need hooks, and tests/harness/lies/ has them under the others
    # These need connections, and their own tests have them in swarms.
    paired |= {name for name, kind in KINDS.items() if any(Need.SOCKETS in row.needs for row in kind.fault.rows)}
    assert paired == {kind.__struct_config__.tag for kind in HANDLERS}


@pytest.mark.parametrize(
    ("first", "second"), [*USUAL_PAIRS, *nightly(*(pair for pair in PAIRS if pair not in USUAL_PAIRS))]
)
def test_two_overlapping_faults_both_hold_in_the_simulator(monkeypatch, first, second):
    spans = [(first, 201 * MS, 701 * MS), (second, 501 * MS, 1101 * MS)]
    calls, arrivals = [], []
    carry_out, deliver = Host._carry_out, Host.deliver

    def note_call(host, effects):
        if host.number == 0:
            calls.append(host.instant())
        carry_out(host, effects)

    def note_arrival(host, sender, frame):
        if host.number == 0:
            arrivals.append(host.instant().monotonic)
        deliver(host, sender, frame)

    monkeypatch.setattr(Host, "_carry_out", note_call)
    monkeypatch.setattr(Host, "deliver", note_arrival)
    plan = plan_with(*((FAULTS[kind], At(begin), end - begin) for kind, begin, end in spans), duration_s=1.2)
    if "byzantine" in (first, second):
        operations = tuple(operation for operation in plan.operations if operation.node != 0)
        plan = msgspec.structs.replace(plan, core=(1, 2, 3), operations=operations)
    outcome = execute(plan)

    assert outcome.verdict.validity == "valid", outcome.verdict
    assert calls and arrivals
    for now in calls:
        in_force = [kind for kind, begin, end in spans if begin <= now.monotonic < end]
        assert not {"pause", "kill", "restart"} & set(in_force)
        assert now.wall - now.monotonic - WALL_START_NS == -60_000 * MS * in_force.count("skew")
    for kind, begin, end in spans:
        if kind in ("cut", "disconnect", "lag"):  # frames on their way still arrive, and those of a pause at its end
            assert {at for at in arrivals if begin + 50 * MS < at < end} <= {701 * MS}


@pytest.mark.parametrize("holder", ["kill", "pause"])
@pytest.mark.parametrize(("mode", "bites"), [("offset", 0), ("strobe", 0), ("step", 1)])
def test_a_skew_counts_only_if_its_node_runs_under_it(holder, mode, bites):
    skew = Skew(nodes=(0,), mode=mode, offset_ms=900.0, period_ms=20.0 * (mode == "strobe"))
    plan = plan_with((skew, At(200 * MS), 100 * MS), (FAULTS[holder], At(100 * MS), 300 * MS), duration_s=0.5)
    assert evidence(execute(plan))["bites"] == bites


GOSSIP_LOG = Path(__file__).parents[3] / "docs" / "examples" / "gossip-log" / "gossip_log.py"
PUNCTUAL = """
import time

class Punctual(Node):
    def start(self, now):
        assert self.config.frame_bytes_max == 55000
        assert now.wall > time.time_ns() - 600e9, "started in the past"
        return super().start(now)
"""
CAMPAIGN = """
name = "pair"
shows = "Two faults overlap."
cluster = { nodes = 2, transports = ["quic", "tcp"], frame_bytes_max = 55000 }
load = { duration_s = 2 }
workloads = [{ type = "gset", rate = 15 }]
faults = [
    { fault = "skew", mode = "step", offset_ms = -3600000, nodes = [0], duration_s = 0.1, required = false },
    { fault = "kill", nodes = [0], start_s = 1, duration_s = 0.1, required = false },
]
"""
IGNORES_THE_FILE = (
    'rm -f "$(dirname "$1")/node.clock"; exec "$0" -m harness.subjects.sans_io.node_process . punctual:Punctual "$1"'
)


@pytest.mark.real_nodes
@pytest.mark.parametrize(
    ("subject", "code", "message"),
    [
        ({"python": "punctual:Punctual"}, 1, "started in the past"),
        (
            {"command": ["sh", "-c", IGNORES_THE_FILE, sys.executable, "{config}"], "offers": ["clock"]},
            2,
            "node 0 restarted, and its clock did not show skew-0",
        ),
    ],
    ids=["class", "command that ignores the clock file"],
)
def test_a_process_restarts_with_its_skew_or_the_run_is_unknown(capsys, monkeypatch, tmp_path, subject, code, message):
    monkeypatch.setattr(commands, "AT_ONCE_S", 0.0)
    monkeypatch.chdir(tmp_path)
    Path("punctual.py").write_text(GOSSIP_LOG.read_text() + PUNCTUAL)
    Path("pair.toml").write_text(CAMPAIGN)
    Path("subject.toml").write_bytes(msgspec.toml.encode({"name": "own", "types": ["gset"], **subject}))
    found = main(["run", "pair.toml", "--subject", "subject.toml", "--backend", "local", "--store", "store"])
    output = capsys.readouterr().out
    assert found == code and message in output, output
