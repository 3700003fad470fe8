"""Replayed and altered frames in the simulator, for subjects that do not speak the reference protocol."""

from pathlib import Path

import pytest

import knhk
from harness.explain.render import failing_anomalies
from harness.fit.fit import RunTarget
from harness.fit.runnable.obstacles import campaign_obstacles
from harness.plan.bundled import bundled
from harness.plan.campaign import read_campaign
from tests.further_cases import nightly
from tests.harness.backends.test_long_life import PAIRED, SMALL_FRAMES, with_faults

CAMPAIGNS = ["replayed-frames", "altered-frames"]
GOSSIP_LOG = Path(__file__).parents[3] / "docs" / "examples" / "gossip-log" / "gossip_log.py"
VARIANTS = """
from hashlib import sha256

class Sealed(Node):
    def seal(self, body):
        return sha256(repr(self.config.network).encode() + body).digest() + body

    def sealed(self, effects):
        return [Send(e.peer, self.seal(e.frame)) if isinstance(e, Send) else e for e in effects]

    def timer(self, now, name):
        return self.sealed(super().timer(now, name))

    def receive(self, now, peer, frame):
        return self.sealed(super().receive(now, peer, frame[32:])) if frame == self.seal(frame[32:]) else []

class CatchesErrors(Node):
    def receive(self, now, peer, frame):
        try:
            return list(super().receive(now, peer, frame))
        except (ValueError, TypeError):
            return []

class ShortMemory(Node):
    '''Counts an increment again if it arrives long after its first copy.'''

    def start(self, now):
        self.first, self.again = {}, defaultdict(int)
        return super().start(now)

    def receive(self, now, peer, frame):
        rows = json.loads(frame)
        for op in map(Operation._make, rows if isinstance(rows, list) else ()):
            if now.monotonic - self.first.setdefault(op[:2], now.monotonic) > 2e9 and op.action == "increment":
                self.again[op.object] += op.value
        return super().receive(now, peer, frame)

    def value(self, name, type):
        value = super().value(name, type)
        return value + self.again[name] if type == "pncounter" else value
"""


@pytest.fixture(scope="session")
def on(tmp_path_factory):
    """Returns the arguments that run gossip-log, or a variant of it."""
    folder = tmp_path_factory.mktemp("tampered")
    (folder / "tampered.py").write_text(GOSSIP_LOG.read_text() + VARIANTS)

    def arguments(name, claim='tolerates = ["byzantine"]'):
        path = folder / f"{name}.toml"
        classes = f'python = "tampered:{name}"\nprevious = "tampered:{name}"'
        path.write_text(f'name = "{name}"\n{classes}\ntypes = ["gset", "orset", "pncounter"]\n{claim}')
        return {"subject": path, "store": folder / "store", "backend": "sim"}

    return arguments


@pytest.mark.parametrize("campaign", CAMPAIGNS)
def test_a_class_that_checks_its_frames_passes_and_the_run_repeats(on, campaign):
    result = knhk.run(campaign, **on("Sealed"))
    assert result.verdict.validity == "valid"
    assert knhk.replay(result.path, **on("Sealed")).trace_hash == result.trace_hash


def test_gossip_log_is_invalid_if_it_claims_tolerance(on):
    assert knhk.run("altered-frames", **on("Node")).verdict.validity == "invalid"


def test_altered_frames_get_past_the_parser(on):
    found = failing_anomalies(knhk.run("altered-frames", **on("CatchesErrors")).verdict)
    assert any(name.startswith(("set_full", "counter")) for name in found), found


def test_a_late_replay_finds_what_a_duplicate_does_not(on):
    found = failing_anomalies(knhk.run("replayed-frames", **on("ShortMemory")).verdict)
    assert any(name.startswith("counter") for name in found), found
    faults = [{"fault": "link", "duplicate": 0.5, "reorder": 0.5}]
    duplicates = knhk.campaign("duplicates", workloads=[{"type": "pncounter"}], faults=faults)
    assert knhk.run(duplicates, **on("ShortMemory")).as_expected


@pytest.mark.parametrize("campaign", CAMPAIGNS)
def test_the_campaigns_need_the_claim_and_are_skipped_over_tcp(on, campaign):
    with pytest.raises(knhk.Unsupported, match=r'tolerates = \["byzantine"\]'):
        knhk.run(campaign, **on("Node", claim=""))
    reasons = campaign_obstacles(
        read_campaign(bundled()[campaign]), RunTarget("local", transport="tcp"), source=campaign
    )
    assert any("tcp" in reason for reason in reasons)


def test_a_fault_too_short_for_a_replay_is_unknown(on):
    short = with_faults({"fault": "link", "replay": 1.0, "duration_s": 0.9})
    assert knhk.run(short, **on("Node")).verdict.validity == "unknown"


def test_byzantine_senders_get_no_clients_and_are_not_in_the_core(on):
    plan = knhk.run(with_faults({"fault": "link", "alter": 0.5, "byzantine": [1]}), **on("Sealed")).plan
    assert plan.core == (0, 2, 3) and {op.node for op in plan.operations} == {0, 2, 3}
    assert plan.faults[0].fault.links == ((1, 0), (1, 2), (1, 3))


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        ({"alter": 2.0}, "a probability"),
        ({"alter": 0.1, "byzantine": [4]}, "nodes 0 to 3"),
        ({"alter": 0.1, "byzantine": [1, 2]}, "at most 1"),
        ({"loss": 0.1, "byzantine": [1]}, "needs replay or alter"),
    ],
)
def test_an_impossible_table_is_refused(on, fields, message):
    with pytest.raises(knhk.BadInput, match=message):
        knhk.run(with_faults({"fault": "link", **fields}), **on("Node"))


ON_LINKS = [{"fault": "partition", "shape": "halves"}, {"fault": "link", "duplicate": 0.5, "reorder": 0.5}]
OTHERS = [
    *({**kind, "duration_s": 0.7, "start_s": 0.8} for kind in ON_LINKS),
    *(kind if kind is SMALL_FRAMES else {**kind, "nodes": [0], "start_s": 0.8} for kind in PAIRED),
]


@pytest.mark.parametrize(
    ("field", "other"),
    [
        *(("alter", other) for other in OTHERS),
        *(("replay", other) for other in OTHERS if other["fault"] == "kill"),
        *nightly(*(("replay", other) for other in OTHERS if other["fault"] != "kill")),
    ],
    ids=lambda value: value if isinstance(value, str) else value["fault"],
)
def test_another_fault_may_overlap(on, field, other):
    pair = with_faults({"fault": "link", field: 0.4}, {**other, "required": False})
    assert knhk.run(pair, **on("Sealed")).verdict.validity == "valid"
