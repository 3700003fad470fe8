import itertools
import json
import re
import textwrap

import msgspec
import pytest

import knhk
from harness.cli.parser import main
from harness.explain.hints import hint_lines
from harness.run.execution import execute
from harness.run.records.header import contradiction
from harness.subjects.subject import read_subject
from harness.support.errors import BadInput
from harness.support.places import ROOT

NUMBERS = itertools.count()
CLASS = """
from knhk import node

class Node:
    SYNCS = True

    def __init__(self, config, records):
        self.config, self.ticks, self.values = config, len(records), set()

    def start(self, now):
        yield node.SetTimer("tick", 50_000_000)

    def timer(self, now, name):
        yield node.Persist(b"tick")
        self.ticks += not self.SYNCS
        yield from (node.Send(peer, repr(sorted(self.values)).encode()) for peer in self.config.peers)
        yield from self.start(now)

    def persisted(self, now, token):
        self.ticks += self.SYNCS

    def receive(self, now, peer, frame):
        self.values.update(eval(frame))

    def submit(self, now, request):
        if request.action == "add":
            self.values.add(request.value)
        yield node.Answer(request, self.values)

class Hasty(Node):
    SYNCS = False
"""
ADAPTER = """
import asyncio
import state

class Node:
    def add(self, name, value): ...
    def read(self, name): return []

async def start(host):
    made = Node()
    made.starts = state.STARTS
    made.starts.append(host.name)
    made.ticks = 0
    async def tick():
        while True:
            await asyncio.sleep(0.05)
            made.ticks += 1
    made.task = asyncio.create_task(tick())
    return made
"""
NEVER_BACK = """
for number, node in enumerate(nodes):
    if node is not None and number not in memory.get("wiped", ()):
        assert node.ticks >= memory.get(number, 0), f"{node.config.name} went back"
        memory[number] = node.ticks
"""
FEW_TICKS = "assert all(node is None or node.ticks < 5 for node in nodes)"
POWER_LOSS = {"fault": "kill", "disk": "lose-unsynced", "nodes": [1], "start_s": 0.5001, "duration_s": 0.2}


@pytest.fixture(autouse=True)
def in_tmp_path(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.fixture
def subject(tmp_path):
    """All subjects have a module of the same name, as the subjects of one project may."""

    def write(body, kind="Node", *, head="def holds(nodes, memory):", names='"own_rules:holds"'):
        module = f"ticking_{next(NUMBERS)}"
        folder = tmp_path / module
        folder.mkdir()
        (folder / f"{module}.py").write_text(ADAPTER if kind == "asyncio" else CLASS)
        (folder / "state.py").write_text(
            "import enum\nSTARTS = []\nclass Role(enum.Enum): A = 1\nclass Level(enum.IntEnum): A = 1"
        )
        (folder / "own_rules.py").write_text(f"{head}\n{textwrap.indent(body.strip(), '    ')}\n")
        program = f'adapter = "{module}.py"' if kind == "asyncio" else f'python = "{module}:{kind}"'
        keys = f'name = "ticking"\n{program}\ntypes = ["gset"]\ninvariants = [{names}]\n'
        (folder / "subject.toml").write_text(keys + 'takes = ["integers"]\ntolerates = ["byzantine"]\n')
        return folder / "subject.toml"

    return write


def run(subject, *faults, nodes=3, **options):
    tables = {"cluster": {"nodes": nodes}, "load": {"duration_s": 1}, "workloads": [{"type": "gset", "rate": 10}]}
    tables["assumes"] = {"byzantine_and_wiped_max": 1}
    return knhk.run(knhk.campaign("ticks", "Ticks.", faults=list(faults), **tables), subject=subject, **options)


def judged(outcome):
    return next(result for result in outcome.verdict.results if result.checker == "invariants")


def test_a_counter_that_goes_back_after_a_power_loss_ends_the_run(subject):
    outcome = run(subject(NEVER_BACK, "Hasty"), POWER_LOSS)
    (anomaly,) = judged(outcome).anomalies
    assert anomaly.message.startswith("holds: node 1 went back (own_rules.py:4), after step ")
    assert anomaly.data["step"] > 30 and anomaly.data["node"] == 1
    assert outcome.verdict.validity == "invalid" and outcome.virtual_s == pytest.approx(0.7, abs=0.01)
    assert [result.checker for result in outcome.verdict.results if result.anomalies] == ["invariants"]


@pytest.mark.parametrize("disk", ["lose-unsynced", "wipe"])
def test_a_counter_that_waits_for_its_sync_passes(subject, disk):
    found = judged(run(subject(NEVER_BACK), POWER_LOSS | {"disk": disk}))
    assert found.validity == "valid" and found.figures["steps_checked"] > 100


def test_a_plan_without_invariants_replays_without_them_and_with_the_same_trace(subject):
    file = subject(NEVER_BACK)
    outcome = run(file, POWER_LOSS)
    (file.parent / "subject.toml").write_text(file.read_text().replace("own_rules:holds", "missing:holds"))
    stored = msgspec.structs.replace(outcome.plan, invariants=(), checks=outcome.plan.checks[1:])
    assert execute(stored, subject=read_subject(file)).trace_hash == outcome.trace_hash


@pytest.mark.parametrize("kind", ["Node", "asyncio"])
def test_an_assertion_without_a_message_shows_its_line(subject, kind):
    outcome = run(subject(FEW_TICKS, kind))
    assert FEW_TICKS in judged(outcome).anomalies[0].message and outcome.virtual_s < 0.3


@pytest.mark.parametrize("kind", ["Node", "asyncio"])
def test_a_node_that_is_down_is_none(subject, kind):
    body = "assert not (memory.get('up') and nodes[1] is None), [node is None for node in nodes]\n"
    outcome = run(subject(body + "memory['up'] = all(nodes)", kind), POWER_LOSS | {"disk": "keep"})
    assert "[False, True, False]" in judged(outcome).anomalies[0].message


def test_a_node_with_a_twin_is_none(subject):
    twins = {"fault": "twins", "nodes": [3], "start_s": 0.2, "duration_s": 0.5}
    assert judged(run(subject("assert len(nodes) == 4 and nodes[3] is None"), twins, nodes=4)).validity == "valid"


@pytest.mark.parametrize(
    ("kind", "condition", "is_noted"),
    [
        ("asyncio", "isinstance(node, state.Level)", True),
        ("asyncio", "node == state.Role.A", True),
        ("asyncio", "node == state.Level.A", False),
        ("Node", "isinstance(node, state.Level)", False),
    ],
)
def test_a_comparison_with_a_class_that_each_node_has_for_itself_is_noted(subject, kind, condition, is_noted):
    file = subject(
        f"assert not any({condition} for node in nodes)", kind, head="import state\ndef holds(nodes, memory):"
    )
    found = judged(run(file, nodes=1, seed=1))  # seed 0 would be rerun, to check for determinism
    assert found.validity == "valid"
    assert [remark.topic for remark in found.remarks] == (["not-tested"] if is_noted else [])


@pytest.mark.parametrize("disk", ["lose-unsynced", "wipe"])
def test_a_failure_after_a_wipe_has_a_hint(subject, disk):
    outcome = run(subject(NEVER_BACK.replace("wiped", "other"), "Hasty"), POWER_LOSS | {"disk": disk})
    assert judged(outcome).anomalies
    assert any("wiped" in line for line in hint_lines(outcome.evidence, outcome.verdict)) == (disk == "wipe")


def test_asyncio_nodes_share_no_module_that_the_invariants_import(subject):
    body = "assert not state.STARTS and all(len(node.starts) == 1 for node in nodes if node)"
    assert judged(run(subject(body, "asyncio", head="import state\ndef holds(nodes, memory):"))).validity == "valid"


@pytest.mark.parametrize("kind", ["Node", "asyncio"])
@pytest.mark.parametrize(
    ("body", "options", "line"),
    [
        ("memory['x']", {}, r"own_rules:holds raised KeyError: 'x' \(own_rules.py:2\) after step 1$"),
        ("[1 / (3 - node.ticks) for node in nodes if node]", {}, "own_rules:holds raised ZeroDivisionError"),
        ("return False", {}, "must use `assert`"),
        ("yield", {}, "is no plain function"),
        ("pass", {"head": "async def holds(nodes, memory):"}, "is no plain function"),
        ("pass", {"head": "def holds(nodes):"}, "TypeError"),
        ("pass", {"head": "def holds(:"}, "cannot be imported: SyntaxError"),
        ("pass", {"names": '"holds"'}, "is not of the form"),
    ],
)
def test_a_wrong_invariant_gets_one_line(subject, kind, body, options, line):
    with pytest.raises(BadInput, match=f"^subject.toml: line 4: invariants.*{line}"):
        run(subject(body, kind, **options))


def test_an_endless_invariant_gets_one_line(subject):
    with pytest.raises(BadInput, match="own_rules:holds: does not return"):
        run(subject("while True: pass"))


@pytest.mark.real_nodes
def test_real_nodes_say_that_they_did_not_check(subject):
    outcome = run(subject("assert False"), backend="local", nodes=2)
    assert any(remark.checker == "invariants" for remark in outcome.verdict.remarks)
    assert contradiction(outcome.history.header) is None


def test_the_raft_example_names_all_its_invariants():
    folder = ROOT / "docs/examples/raft"
    defined = re.findall(r"^def ([a-z]\w*)", (folder / "invariants.py").read_text(), re.MULTILINE)
    assert read_subject(folder / "subject.toml").invariants == tuple(f"invariants:{name}" for name in defined)


def test_a_failure_shrinks_to_its_fault(subject):
    partition = {"fault": "partition", "shape": "halves", "start_s": 0.1, "duration_s": 0.2}
    file = subject(NEVER_BACK, "Hasty")
    plan = run(file, partition, POWER_LOSS).path / "plan.json"
    assert main(["shrink", str(plan.parent)]) in (0, 1)
    smallest = json.loads((plan.parent / "smallest/plan.json").read_text())
    assert (len(smallest["operations"]), len(smallest["faults"])) == (0, 1)


@pytest.mark.smoke
def test_a_script_ends_at_a_failure(subject):
    with (
        pytest.raises(AssertionError, match="invariant-failed"),
        knhk.Cluster(3, subject=subject(FEW_TICKS)) as cluster,
    ):
        cluster.sleep(1)
