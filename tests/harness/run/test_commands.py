"""Test commands: which files are commands, what may run beside what, and what their results prove."""

import tarfile
from random import Random

import pytest

from checkers.compose import check
from checkers.history import CheckEntry, Complete, Header, History, Invoke, NodeEntry, NodeEvent, ObjectEntry, Phase
from harness.explain.event_words import EventWords
from harness.plan.commands import Command, draw_ends, draw_load, draw_template
from harness.plan.limits import SECOND
from harness.subjects.compose.commands import commands_in

NAMES = "first_a first_b parallel_driver_a serial_driver_a singleton_driver_a anytime_a eventually_a finally_a"
TEMPLATE = [Command("main", name, 0) for name in NAMES.split()]
DRIVER, FINAL = "parallel_driver_order", "finally_count"


def entry(name, mode=0o755, type=tarfile.REGTYPE):
    made = tarfile.TarInfo(f"v1/{name}")
    made.mode, made.type = mode, type
    return made


def test_a_command_lies_directly_in_a_template_and_has_a_prefix():
    entries = [
        entry("main/parallel_driver_a.py"),
        entry("main/finally_link", 0o644, tarfile.SYMTYPE),
        entry("main/helper_finally_a"),
        entry("main/README.md", 0o644),
        entry("main/first_folder", type=tarfile.DIRTYPE),
        entry("main/first_folder/first_a"),
        entry("helper_lib/first_a"),
        entry("first_a"),
    ]
    assert list(commands_in(entries)) == [("main", "parallel_driver_a.py"), ("main", "finally_link")]


def test_a_command_that_cannot_run_is_refused():
    with pytest.raises(ValueError, match="main/finally_a is not executable"):
        list(commands_in([entry("main/finally_a", 0o644)]))


def test_only_parallel_drivers_have_several_clients_and_a_singleton_runs_once():
    mixes = set()
    for seed in range(20):
        starts = draw_load(TEMPLATE, 10 * SECOND, Random(seed))
        drivers = [start for start in starts if "_driver_" in start.command.name]
        assert {start.command.name for start in starts if start not in drivers} == {"anytime_a"}
        kinds = frozenset(start.command.name.partition("_")[0] for start in drivers)
        mixes.add((kinds, len({start.client for start in drivers}), len(drivers)))
    assert mixes == {
        (frozenset({"parallel"}), 3, 60),
        (frozenset({"serial", "parallel"}), 1, 20),
        (frozenset({"singleton"}), 1, 1),
    }


def test_seeds_reach_each_template_and_each_first_and_final_command():
    other = Command("other", "anytime_b", 1)
    assert {tuple(draw_template([*TEMPLATE, other], Random(seed))) for seed in range(20)} == {(*TEMPLATE,), (other,)}
    ends = [draw_ends(TEMPLATE, Random(seed)) for seed in range(20)]
    assert {end.first.name for end in ends} == {"first_a", "first_b"}
    assert {end.final.name for end in ends} == {"eventually_a", "finally_a"}
    assert {end.after_interruption.name for end in ends} == {"eventually_a"}


def history_of(*commands, sometimes=None):
    """Each command is (name, outcome, result)."""
    events = []
    for op, (name, outcome, value) in enumerate(commands):
        asked = {"object": "main", "action": name, "final": name == FINAL}
        events.append(Invoke(op=op, process=f"driver{op}.0", node=0, t=op, intended=op, **asked))
        events.append(Complete(op=op, t=op, outcome=outcome, value=value))
    if sometimes:
        data = {"kind": "sometimes", "message": "an order is accepted", "outcome": sometimes}
        events.append(NodeEvent(node=0, name="sdk-assertion", monotonic=9, wall=0, t=9, data=data))
    header = Header(
        campaign="own",
        seed=0,
        backend="docker",
        nodes=[NodeEntry(0, "n0", name="tester")],
        objects=[ObjectEntry("main", "drivers", "drivers", reads=(), final=(), converges=False)],
        checks=[CheckEntry("commands")],
    )
    return History(header, [*events, Phase(phase="done", t=9)])


PASSED, KILLED, CHECKED = (DRIVER, "ok", None), (DRIVER, "info", None), (FINAL, "ok", None)


@pytest.mark.parametrize(
    ("commands", "sometimes", "validity"),
    [
        ([PASSED, CHECKED], None, "valid"),
        ([PASSED, KILLED, CHECKED], None, "valid"),
        ([PASSED], "met", "valid"),
        ([PASSED], "unmet", "unknown"),
        ([PASSED], None, "unknown"),
        ([KILLED, CHECKED], None, "unknown"),
        ([PASSED, (FINAL, "info", None)], "met", "unknown"),
    ],
)
def test_exit_codes_need_a_final_command_or_a_met_sometimes(commands, sometimes, validity):
    assert check(history_of(*commands, sometimes=sometimes)).results[0].validity == validity


@pytest.mark.smoke
def test_a_failed_command_is_shown_with_its_name_its_code_and_its_own_words():
    history = history_of(PASSED, (FINAL, "ok", {"exit": 3, "output": "node 0 lacks order 7\n"}))
    (anomaly,) = check(history).results[0].anomalies
    assert EventWords(history).say(anomaly.events[0]) == "tester: finally_count on main: exited with 3"
    assert anomaly.message == "main/finally_count on tester exited with 3; its last output: 'node 0 lacks order 7'"
