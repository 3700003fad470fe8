"""`init --maelstrom` turns a `maelstrom test` line into a subject and a campaign that the harness can run."""

import shlex
import tomllib
from functools import cache
from itertools import pairwise
from pathlib import Path

import pytest

from harness.cli.ci import packages
from harness.cli.parser import main
from harness.fit.fit import RunTarget, plan_for
from harness.plan.campaign import read_campaign
from harness.subjects.maelstrom.command_line import SWITCHES, WITH_VALUE, read_line
from harness.subjects.maelstrom.template import campaign_text, left_out, subject_text
from harness.subjects.maelstrom.workloads import NAMES
from harness.subjects.subject import read_subject
from harness.support.errors import EXIT_BAD_INPUT, BadInput
from tests.docs.test_examples import blocks

CAMPAIGN = Path("campaigns/maelstrom-test.toml")
START = "maelstrom test -w broadcast --bin ./node"
installed_packages = cache(packages._installed)
"""Each `init` would read the metadata of all installed packages again, which is most of its time."""


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(packages, "_installed", installed_packages)
    (tmp_path / "node").touch(0o755)
    return tmp_path


def planned(line):
    assert main(["init", "--maelstrom", line]) == 0
    return plan_for(read_campaign(CAMPAIGN), 0, RunTarget("sim", read_subject(Path("subject.toml"))), source="test")


def test_the_line_of_the_guide_gives_its_test(project):
    line = shlex.split(blocks("guides/maelstrom.md", "sh")[0].splitlines()[0])[-1]
    plan = planned(line)
    assert read_subject(Path("subject.toml")).maelstrom_command == [str(project / "node")]
    assert (plan.cluster.nodes, plan.load_ns) == (5, 20 * 10**9)
    assert 150 < len(plan.operations) < 250
    assert [fault.fault.needs() for fault in plan.faults] == [["cut"], ["cut"]]


@pytest.mark.parametrize("workload", NAMES)
def test_each_workload_gets_a_plan_with_only_its_actions(workload):
    plan = planned(f"maelstrom test -w {workload} --bin node --time-limit 2 --rate 30 --nemesis partition")
    assert {op.action for op in plan.operations} <= set(NAMES[workload].actions)
    assert plan.operations and plan.faults


def test_the_options_reach_the_plan():
    plan = planned(
        "maelstrom test -w txn-rw-register --bin node --node-count 2 --concurrency 3n --time-limit 4 --rate 50 "
        "--latency 10 --latency-dist uniform --consistency-models read-committed --availability total "
        "--nemesis partition --nemesis-interval 0.5"
    )
    assert read_subject(Path("subject.toml")).consistency == "read-committed"
    assert len({op.client for op in plan.operations}) == 6
    assert (plan.cluster.network.latency_ms, plan.cluster.network.jitter_ms) == (10, 10)
    assert [fault.duration_ns for fault in plan.faults] == [*[5 * 10**8] * 4, None]
    assert next(check.options for check in plan.checks if check.name == "availability")["ok_min"] == 1


@pytest.mark.parametrize(
    "line",
    [
        "./maelstrom test --workload broadcast --bin ./node",
        "$ ~/tools/maelstrom/maelstrom test --bin=./node --workload=broadcast",
        "lein run test -w broadcast --bin ./node",
        "lein run -- test -w broadcast --bin ./node",
        "java -jar lib/maelstrom.jar test -w broadcast --bin './node'",
        "$(MAELSTROM) test -w broadcast --bin ./node",
        "maelstrom test \\\n  -w broadcast \\\r\n  --bin ./node\n",
        "maelstrom test \\ -w broadcast \\ --bin ./node",
        "# the third challenge\ngo test ./... && maelstrom test -w broadcast --bin ./node 2>&1 | tee log  # slow",
    ],
)
def test_a_line_is_read_as_people_keep_it(line):
    assert read_line(line)._replace(given=(), unread=()) == read_line(START)._replace(given=())


@pytest.mark.parametrize(
    ("line", "command"),
    [
        ("maelstrom test --bin node", "./node"),
        ("maelstrom test --bin ~/go/bin/kv", "~/go/bin/kv"),
        ("maelstrom test --bin $HOME/go/bin/kv", "~/go/bin/kv"),
        ("maelstrom test --bin /opt/kv", "/opt/kv"),
        ("cd maelstrom && ./maelstrom test --bin ../target/kv", "./target/kv"),
        ("maelstrom test --bin sh node -- --fast", ["sh", "./node", "--fast"]),
    ],
)
def test_the_program_is_named_as_the_subjects_file_needs_it(project, line, command):
    assert tomllib.loads(subject_text(read_line(line), project))["maelstrom"] == command


def test_a_program_in_the_home_directory_is_found(project, monkeypatch):
    monkeypatch.setenv("HOME", str(project))
    assert main(["init", "tests", "--maelstrom", "maelstrom test --bin ~/node"]) == 0
    assert read_subject(Path("tests/subject.toml")).maelstrom_command == [str(project / "node")]


def test_a_single_node_stays_single_and_gets_no_partition(capsys):
    plan = planned(f"{START} --nodes n1 --time-limit 1 --nemesis partition")
    assert read_subject(Path("subject.toml")).nodes == 1 and not plan.faults
    assert "  --nemesis: " in capsys.readouterr().out


def keys_of(plan):
    """The keys that the first operations use, before any is replaced."""
    if plan.operations[0].action == "txn":
        return {key for op in plan.operations[:3] for _, key, _ in op.value}
    return {op.object for op in plan.operations}


@pytest.mark.parametrize("workload", NAMES)
def test_each_option_has_its_effect_on_the_plan_of_each_workload(workload):
    plan = planned(
        f"maelstrom test -w {workload} --bin node --node-count 3 --concurrency 4 --time-limit 3 --rate 40 --latency 9 "
        "--latency-dist uniform --availability 0.9 --nemesis partition --nemesis-interval 1 --key-count 1"
    )
    load = [op for op in plan.operations if op.client.startswith("w")]
    assert (plan.cluster.nodes, plan.load_ns) == (3, 3 * 10**9)
    assert len({op.client for op in load}) == len({(op.client, op.node) for op in load}) == 4
    assert 100 < len(load) < 140
    assert (plan.cluster.network.latency_ms, plan.cluster.network.jitter_ms) == (9, 9)
    assert next(check.options for check in plan.checks if check.name == "availability")["ok_min"] == 0.9
    assert all(op.closed for op in load)
    assert [fault.duration_ns for fault in plan.faults] == [10**9, None]
    assert (len(keys_of(plan)) == 1) or workload in ("echo", "unique-ids")


@pytest.mark.parametrize("workload", ["txn-list-append", "txn-rw-register"])
@pytest.mark.parametrize("keys", [1, 2, 3, 10])
def test_transactions_use_so_many_keys_at_a_time(workload, keys):
    plan = planned(f"maelstrom test -w {workload} --bin node --time-limit 4 --rate 100 --key-count {keys}")
    spans = {}
    for number, op in enumerate(plan.operations):
        for _, key, _ in op.value:
            spans[key] = range(spans[key].start if key in spans else number, number + 1)
    assert max(sum(number in span for span in spans.values()) for number in range(len(plan.operations))) == keys


def test_only_transactions_have_keys():
    planned(START)
    CAMPAIGN.write_text(CAMPAIGN.read_text() + "keys = 2\n")
    with pytest.raises(BadInput, match=r"workloads\[0\].keys: is for transactions"):
        plan_for(read_campaign(CAMPAIGN), 0, RunTarget("sim", read_subject(Path("subject.toml"))), source="test")


@pytest.mark.parametrize(("limit_s", "interval_s"), [(1, 10), (15, 10), (20, 10), (30, 10), (60, 10), (7, 0.3), (5, 1)])
def test_the_last_partition_lasts_until_the_load_ends(limit_s, interval_s):
    faults = planned(f"{START} --time-limit {limit_s} --nemesis partition --nemesis-interval {interval_s}").faults
    assert faults[-1].duration_ns is None
    assert all(one.start.at_ns + one.duration_ns < following.start.at_ns for one, following in pairwise(faults))


def test_init_prints_its_notes_and_that_a_program_after_variables_is_missing(capsys):
    assert main(["init", "--maelstrom", "BATCH=8 maelstrom test --bin target/kv {{more}} fast --latency 100"]) == 0
    output = capsys.readouterr().out
    assert "build it first" in output and "  {{more}}: " in output and "gets the arguments fast" in output
    assert "note: --latency holds between nodes" in output


VALUES = {
    "--availability": "0.5", "--consistency-models": "serializable", "--latency-dist": "exponential",
    "--nemesis": "partition", "--topology": "tree4",
}  # fmt: skip


@pytest.mark.parametrize("workload", NAMES)
def test_each_option_changes_a_file_or_is_named_as_left_out(project, workload):
    start = f"maelstrom test -w {workload} --bin node --node-count 3"

    def files(line):
        test = read_line(line)
        return subject_text(test, project), campaign_text(test)

    values = VALUES | {"--workload": "echo" if workload == "kafka" else "kafka"}
    for option in (*WITH_VALUE, *SWITCHES):
        line = f"{start} {option} {values.get(option, '7') if option in WITH_VALUE else ''}"
        assert (files(line) == files(start)) == (option in left_out(read_line(line))), option


@pytest.mark.parametrize(
    ("line", "words"),
    [
        ("", "no `maelstrom test` line"),
        ("maelstrom serve", "no `maelstrom test` line"),
        ("maelstrom test -w echo", "no --bin"),
        ("maelstrom test --bin 'node", "no closing quotation"),
        ("maelstrom test --bin --rate 5", "--bin: needs a value"),
        ("maelstrom test --bin $(BIN)", "--bin: '$(BIN)' has a variable"),
        (f"{START}; {START}", "2 tests"),
        (f"{START} --node-cuont 3", "did you mean --node-count?"),
        (f"{START} -w gossip", "--workload: 'gossip' is not one of echo"),
        (f"{START} --node-count 0", "--node-count: '0'"),
        (f"{START} --rate nan", "--rate: 'nan'"),
        (f"{START} --rate 100000", "--rate: 100000 a second for 60 s"),
        (f"{START} --concurrency n2", "--concurrency: 'n2'"),
        (f"{START} --nemesis kill", "--nemesis: 'kill'"),
        (f"{START} --availability 2", "--availability: '2'"),
        (f"{START} --consistency-models eventual", "--consistency-models: "),
    ],
)
def test_a_bad_line_gets_one_line_and_no_file(project, capsys, line, words):
    assert main(["init", "--maelstrom", line]) == EXIT_BAD_INPUT
    [error] = capsys.readouterr().err.splitlines()
    assert words in error
    assert [path.name for path in project.iterdir()] == ["node"]


@pytest.mark.parametrize("other", [f"{START} --rate 50", "maelstrom test -w echo --bin ./node"])
def test_another_line_overwrites_nothing_and_says_so(project, capsys, other):
    main(["init", "--maelstrom", START])
    before = {path: path.read_bytes() for path in project.rglob("*.toml")}
    capsys.readouterr()
    assert main(["init", "--maelstrom", other]) == 0
    assert {path: path.read_bytes() for path in project.rglob("*.toml")} == before
    assert "remove " in capsys.readouterr().out


def test_a_program_that_is_missing_is_the_first_step(capsys):
    assert main(["init", "--maelstrom", "maelstrom test --bin target/kv"]) == 0
    assert "build it first" in capsys.readouterr().out.partition("first:\n")[2].splitlines()[0]
