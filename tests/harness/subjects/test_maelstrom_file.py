"""The file of a Maelstrom program, and the plans that such a program gets."""

import json
import sys

import pytest

from faults.kinds.link import Link
from faults.link import LinkPolicy
from faults.planned import capabilities_needed
from harness.explain.conditions import condition_lines
from harness.fit.fit import RunTarget, plan_for
from harness.fit.runnable.abilities import capability_obstacles
from harness.plan.bundled import bundled
from harness.plan.campaign import parse_campaign, read_campaign
from harness.subjects.subject import default_backend, read_subject
from harness.support.errors import BadInput

PROMISED = {"cut", "latency", "jitter", "loss", "reorder", "late", "pause"}


@pytest.fixture
def read(tmp_path):
    (tmp_path / "node.py").touch()
    (tmp_path / "node").touch(mode=0o755)
    (tmp_path / "broadcast").mkdir()

    def read(**keys):
        keys = {"name": "mine", "maelstrom": "./node", "types": ["broadcast"]} | keys
        lines = [f"{key} = {json.dumps(value)}" for key, value in keys.items() if value is not None]
        (tmp_path / "subject.toml").write_text("\n".join(lines))
        return read_subject(tmp_path / "subject.toml")

    return read


def planned(subject, name, seed=0):
    return plan_for(read_campaign(bundled()[name]), seed, RunTarget("sim", subject), source=name)


def swarm_faults(subject):
    plans = [planned(subject, name, seed) for name in ("swarm-gossip", "anything") for seed in range(12)]
    return [fault for plan in plans for fault in plan.faults]


def test_the_command_works_from_any_directory(read, tmp_path):
    script = "x" * 300
    subject = read(maelstrom=[sys.executable, "node.py", "broadcast", "./broadcast", script])
    assert subject.maelstrom_command[1:] == [f"{tmp_path}/node.py", "broadcast", f"{tmp_path}/broadcast", script]
    assert read(maelstrom="node").maelstrom_command == [f"{tmp_path}/node"]
    assert (subject.maelstrom_workload, subject.types) == ("broadcast", ("gset",))
    assert default_backend(subject) == "sim"


@pytest.mark.parametrize(
    ("keys", "place", "words"),
    [
        ({"maelstrom": "./gone"}, "maelstrom", "build it first"),
        ({"maelstrom": "no-such-program"}, "maelstrom", "in PATH"),
        ({"maelstrom": "./node.py"}, "maelstrom", "chmod +x"),
        ({"maelstrom": "python3 node.py"}, "maelstrom", "as a list"),
        ({"maelstrom": "./broadcast"}, "maelstrom", "is a directory"),
        ({"maelstrom": [sys.executable, "nod.py"]}, "maelstrom", "there is no file"),
        ({"maelstrom": []}, "maelstrom", "names no program"),
        ({"types": None}, "types", "lin-kv"),
        ({"types": ["echo", "kafka"]}, "types", "one workload"),
        ({"types": ["gset"]}, "types[0]", "g-set"),
        ({"adapter": "node.py"}, "adapter", "does not belong"),
        ({"tolerates": ["kills", "leaves"]}, "tolerates[1]", "duplicates, skew, kills, byzantine"),
        ({"offers": ["decisions", "leader"]}, "offers[1]", "only decisions"),
    ],
)
def test_a_wrong_file_gets_the_place_and_what_would_be_right(read, keys, place, words):
    with pytest.raises(BadInput) as raised:
        read(**keys)
    assert raised.value.place == place
    assert words in raised.value.problem


def test_a_program_may_tolerate_byzantine_nodes_and_offer_decisions(read):
    subject = read(tolerates=["byzantine"], offers=["decisions"])
    assert subject.offers == ("decisions",)
    assert subject.may_get("twins") and not read().may_get("twins")


def test_without_tolerates_a_program_gets_only_the_promised_faults(read):
    faults = swarm_faults(read())
    assert {name for fault in faults for name in capabilities_needed(fault)} == PROMISED
    assert not any(fault.fault.late_copies for fault in faults if isinstance(fault.fault, Link) and fault.fault.late)


@pytest.mark.parametrize(("word", "added"), [("duplicates", "duplicate"), ("skew", "skew"), ("kills", "kill")])
def test_each_word_of_tolerates_adds_its_fault(read, word, added):
    capabilities = {name for fault in swarm_faults(read(tolerates=[word])) for name in capabilities_needed(fault)}
    assert {name.partition("-")[0] for name in capabilities - PROMISED} == {added}


@pytest.mark.parametrize(("copies", "deliveries"), [(True, {1, 2}), (False, {1})])
def test_a_late_frame_is_doubled_only_with_late_copies(copies, deliveries):
    policy = LinkPolicy(0, 1, seed=0, base=Link(links=((0, 1),)))
    policy.apply("late", Link(links=((0, 1),), late=1.0, late_copies=copies))
    assert {len(policy.decide(now, 10)) for now in range(50)} == deliveries


def test_a_kill_may_lose_everything_unless_the_program_is_durable(read):
    assert planned(read(tolerates=["kills"]), "opening-power-loss").kill_loses == "cluster"
    assert planned(read(tolerates=["kills"], durable=True), "opening-power-loss").kill_loses == "nothing"
    assert 'tolerates = ["kills"]' in planned(read(), "opening-power-loss").unsuited


def test_no_schedule_of_a_program_names_a_slow_disk(read):
    plans = [planned(read(), "anything", seed) for seed in range(6)]
    assert not any("slow disk" in line for plan in plans for line in condition_lines(plan, "sim"))


def test_a_single_node_gets_racing_clients_and_maelstroms_time_out(read):
    plan = planned(read(nodes=1), "opening-race")
    assert (plan.cluster.nodes, len(plan.objects), plan.operation_timeout_ns) == (1, 1, 5e9)
    assert len({op.client for op in plan.operations}) > 1


def test_a_users_campaign_stays_within_the_protocol_too(read):
    text = b"""
    name = "mine"
    shows = "-"
    workloads = [{ type = "gset" }]
    faults = [{ fault = "link", late = 0.5 }, { fault = "kill", pick = 1 }]
    """
    subject = read()
    plan = plan_for(parse_campaign(text, source="mine"), 0, RunTarget("sim", subject), source="mine")
    options = {check.name: check.options for check in plan.checks}
    assert options["set_full"]["stale_reads"]
    assert options["exposure"]["services"]
    assert "recovery" in options
    assert [fault.fault.late_copies for fault in plan.faults if isinstance(fault.fault, Link)] == [False]
    assert capability_obstacles(plan, "sim", subject) == ['mine does not have tolerates = ["kills"] in its file']
