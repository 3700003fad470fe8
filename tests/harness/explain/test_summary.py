"""What the commands print: words for people, counters on request, JSON for programs, and a failure on one screen."""

import json
import re
import sys
from pathlib import Path
from shlex import split

import pytest
from msgspec.structs import replace

from checkers.compose import check
from checkers.history import FIRST_LINE, FaultEntry, FaultEvent, History, NodeEvent, read_history
from checkers.verdict import Anomaly, Verdict, result
from checkers.words import duration
from faults.kinds.kill import Kill
from harness.cli import commands
from harness.cli.parser import main
from harness.explain.event_words import EventWords
from harness.explain.schedule import final_lines, folded
from harness.explain.steps import STEPS_SHOWN, Step, step_lines
from harness.explain.summary import run_record, summary_lines
from harness.plan.bundled import bundled
from harness.plan.campaign import read_campaign
from harness.plan.stored_plan import read_plan
from harness.support.output import json_output, record, say
from tests.checkers.histories import Book, header

ROOT = Path(__file__).resolve().parents[3]
EXAMPLE = ROOT / "docs" / "examples" / "gossip-log"
HASTY = ("--subject", str(EXAMPLE / "hasty.toml"))
SECOND = 10**9
SMALL = """
name = "small"
shows = "x"
load = { duration_s = 1 }
workloads = [{ type = "gset", rate = 100 }]
faults = [{ fault = "pause", nodes = [0], start_s = 0.2, duration_s = 0.3 }]
"""
POWER_LOSS = """
name = "NAME"
shows = "x"
load = { duration_s = 0.2 }
workloads = [{ type = "gset", rate = 1000 }]
faults = [{ fault = "kill", disk = "lose-unsynced", nodes = [0, 1, 2, 3], start_s = 0.05, duration_s = 0.1 }]
cluster = { nodes = 4, disk_sync_ms_max = 20 }
"""


@pytest.fixture
def knhk(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    Path("small.toml").write_text(SMALL)

    def run(*arguments, code=0):
        assert main(arguments) == code
        return capsys.readouterr().out

    return run


def test_a_passing_run_has_words_and_verbose_has_counters(knhk):
    words, counters = knhk("run", "small.toml"), knhk("run", "small.toml", "--verbose")
    assert "faults: 1 of 1 took effect: pause (300 ms)" in words and "ms after the heal" in words
    assert re.findall(r"\w_\w+ \d", words) == [] and "went_backwards" in counters
    for text in (words, counters):
        assert re.findall("^(verdict|trace hash|run): ", text, re.M) == ["verdict", "trace hash", "run"]


def test_a_standing_latency_is_named_with_the_faults(knhk):
    Path("slow.toml").write_text(SMALL.partition("faults")[0] + "network = { latency_ms = 30 }")
    assert "faults: none, besides the standing 30 ms latency" in knhk("run", "slow.toml")


def test_beside_an_anomaly_the_valid_checkers_have_short_lines():
    results = [result("crashes", []), result("exposure", []), result("echo", [Anomaly("wrong", "x", [])])]
    lines = summary_lines(History(header(), []), Verdict("invalid", results))
    assert [line for line in lines if " valid" in line] == [
        "  valid    crashes        found nothing",
        "  valid    exposure       found nothing",
    ]


def test_json_is_alone_on_standard_output(knhk):
    run = json.loads(knhk("run", "small.toml", "--json"))
    assert run["as_expected"] and run["faults"][0]["seconds"] == 0.3
    assert json.loads(knhk("replay", run["run"], "--json"))["trace_hash"] == run["trace_hash"]
    Path("h.edn").write_text("\n".join(f"{{:process 0 :type :{kind} :f :write :value 1}}" for kind in ("invoke", "ok")))
    stored = (f"check {run['run']}", f"show {run['run']}", "check store", "check h.edn --model register")
    for command in (*stored, "campaigns small.toml"):
        assert {json.loads(line)["validity"] for line in knhk(*split(command), "--json").splitlines()} == {"valid"}
    assert json.loads(knhk("sweep", "small.toml", "--for", "0.5s", "--jobs", "1", "--json"))["failures"] == {}


def test_json_is_strict_whatever_a_subject_prints(capsys):
    with json_output():
        print("noise")
        record({"é": float("inf")})
    assert capsys.readouterr() == ('{"\\u00e9": null}\n', "noise\n")


@pytest.mark.parametrize(
    ("line", "painted"),
    [
        ("verdict: valid", "32mvalid"),
        ("  invalid  durability", "31minvalid"),
        ("a seed 1: unknown (expected valid)", "33munknown"),
        ("a seed 1: valid (expected invalid)", "31mvalid"),
        ("[ 1/2] a (local): invalid, as expected", "32minvalid"),
        ("[ 3/15 s] a: valid", "32mvalid"),
    ],
)
def test_only_a_terminal_without_no_color_gets_colour(line, painted, capsys, monkeypatch):
    monkeypatch.setenv("TERM", "xterm")
    monkeypatch.delenv("NO_COLOR", raising=False)
    say(line)
    monkeypatch.setattr(sys.stdout, "isatty", lambda: True)
    say(line)
    monkeypatch.setenv("NO_COLOR", "1")
    say(line)
    piped, coloured, refused = capsys.readouterr().out.splitlines()
    assert piped == refused == line and painted in coloured


def test_a_failure_that_is_not_shrunk_fits_a_screen_with_its_faults(knhk, monkeypatch):
    monkeypatch.setattr(commands, "AT_ONCE_S", 0.0)
    text = knhk("run", "power-cuts", *HASTY, code=1)
    assert sum(len(line) // 120 + 1 for line in text.splitlines()) <= 40
    assert "shrinking stopped early" in text and "14 more times" in text and "for 300 ms" in text
    assert text.splitlines()[-1].startswith("repeat it: knhk replay ")


def test_a_sweep_ends_with_a_command_that_shows_the_write_before_the_kill(knhk):
    text = knhk("sweep", "power-cuts", "--seeds", "0-1", "--store", "a store", *HASTY, code=1)
    assert text.count("verdict: ") == 1 and "also seed 1: invalid, durability/lost-write" in text
    documented = re.search(r"\nsmallest schedule.*?\n(.*?)repeat it", (EXAMPLE / "README.md").read_text(), re.S)[1]
    assert all(line.strip() in text for line in documented.splitlines())
    command, run = split(text.splitlines()[-1].removeprefix("  repeat it: knhk "))
    assert json.loads(knhk(command, run, "--json", code=1))["smallest"]["steps"] == 2
    shown = knhk("show", run)
    (planned,) = read_plan(Path(run, "plan.json")).faults
    assert isinstance(planned.fault, Kill) and planned.fault.nodes == (0,)
    assert re.search(rf"add 1 to gset0: (invoked|done).*\n.*{re.escape(planned.what)}.* BEGINS", shown)
    assert re.search(r"messages between nodes: \d+ sent, \d+ of them lost; after the heal, node \d sent \d", shown)


def test_campaigns_names_what_its_time_left_out(knhk, monkeypatch):
    monkeypatch.setattr("os.cpu_count", lambda: 1)
    for number in range(20):
        Path(f"c{number}.toml").write_text(SMALL.replace("small", f"c{number}"))
    printed = knhk("campaigns", *(f"c{number}.toml" for number in range(20)), "--for", "0.001s", "--verbose", code=2)
    assert "c1: it had no run to its end" in printed
    assert re.search("campaigns that did not fit into the time: .*c18, c19", printed)


def test_no_two_steps_show_one_time():
    lines = step_lines(Step(at, "x", "add", node) for node, at in enumerate([0, 0, 20_000, 30_000]))
    assert [line[:-1].strip() for line in lines] == ["0.00000 s", "and then", "0.00002 s", "0.00003 s"]


@pytest.mark.parametrize(("process", "is_shown"), [("observer0.quiesce", True), ("c0", False)])
def test_a_cited_read_of_the_observer_ends_the_schedule(process, is_shown):
    book = Book(header(count="gcounter"))
    read = book.begin("read", 0, "count")
    book.events[-1] = replace(book.events[-1], process=process)
    book.end(read, "ok", 7)
    lines = final_lines(EventWords(book.history), cited=[FIRST_LINE + len(book.events) - 1])
    assert ("node 0: read count: 7" in "\n".join(lines)) == is_shown


def test_repeated_operations_are_folded():
    (line,) = step_lines(Step(at * SECOND, f"add {at}", "add", 0) for at in range(256))
    assert line.endswith("add 0; and 255 more like it within 255 s")


@pytest.mark.parametrize("count", [1, 4, 11])
def test_operations_never_push_out_a_fault(count):
    faults = [Step(900 + 5 * at, f"fault {at}.", "flood", length_ns=2) for at in range(count)]
    lines = step_lines([*(Step(at, "x", "add", at % 3) for at in range(1000)), *faults])
    assert len(lines) <= STEPS_SHOWN and all(fault.text in "".join(lines) for fault in faults)


def test_a_new_kind_of_fault_and_a_users_checker_read_well():
    events = [
        FaultEvent(fault="f", stage="injected", t=0),
        FaultEvent(fault="f", stage="lifted", t=2 * SECOND, evidence={"bites": 3}),
    ]
    history = History(header(faults=[FaultEntry("f", "flood", True), FaultEntry("g", "fire", False)]), events)
    assert EventWords(history).say(3) == "fault flood ENDS (it took effect 3 times)"
    assert summary_lines(history, Verdict("valid", [result("bank:balanced", [])]))[2:] == [
        "  faults: 1 of 2 took effect: flood (2 s); no effect: fire",
        "  valid    bank:balanced  no anomaly",
    ]
    wordy = result("bank:balanced", [Anomaly(f"name-{number}", "x" * 5000, []) for number in range(100)])
    assert len("".join(summary_lines(history, Verdict("invalid", [wordy])))) < 2000


def test_a_missed_share_is_not_shrunk_to_one_request_to_a_dead_node(knhk):
    checks = 'checks = [{ name = "availability", options = { ok_min = 0.99, calm_ok_min = 0 } }]'
    Path("small.toml").write_text(SMALL.replace("pause", "kill") + checks)
    run = json.loads(knhk("run", "small.toml", "--json", code=1))
    assert run["anomalies"] == ["availability/over-budget"] and run["smallest"]["steps"] > 50


def test_campaigns_ends_with_one_explanation_of_alike_failures(knhk):
    for name in ("first", "second"):
        Path(f"{name}.toml").write_text(POWER_LOSS.replace("NAME", name))
    arguments = ("campaigns", "first.toml", "second.toml", "forgers", *HASTY)
    text = knhk(*arguments, code=1)
    assert "first: invalid, NOT as expected: durability/lost-write" in text
    assert re.search(r"second seed 0: invalid .*\n +verdict: invalid\n +run: store/second/", text)
    assert text.count("smallest schedule") == 1 and "the same anomaly is in: second" in text
    assert text.splitlines()[-2].startswith("repeat it: ") and text.count("forgers") == 1
    everything = knhk(*arguments, "--verbose", code=1)
    assert everything.count("repeat it: ") == everything.count("forgers") == 2


def test_a_step_of_the_clock_is_not_said_to_end(knhk):
    Path("small.toml").write_text(SMALL.replace('"pause"', '"skew", mode = "step", offset_ms = -900'))
    run = json.loads(knhk("run", "small.toml", "--json"))["run"]
    assert "-900 ms, and the clock stays wrong, also after the heal" in knhk("show", run)
    words = EventWords(read_history(Path(run, "history.jsonl")))
    assert words.say(words.evidence.faults[-1].number).endswith("ENDS (the clock stays wrong)")


def test_a_fingerprint_is_folded_for_people():
    assert folded("a/b: add, add, add, kill, add, add, add-all") == "a/b: 3 x add, kill, add, add, add-all"


@pytest.mark.parametrize(("unused", "line"), [([0], "0 of 1 took effect; no effect: kill"), ([], "1 of 1 took effect")])
def test_a_power_loss_takes_effect_only_on_a_disk_that_was_written(unused, line):
    events = [
        FaultEvent(fault="f", stage="injected", t=0, evidence={"bites": 1, "disk": "lose-unsynced"}),
        FaultEvent(fault="f", stage="lifted", t=SECOND),
        *(NodeEvent(node=node, name="disk-unused", monotonic=0, wall=0, t=SECOND) for node in unused),
    ]
    history = History(header(checks=["exposure"], faults=[FaultEntry("f", "kill", True, nodes=[0])]), events)
    verdict = check(history)
    assert summary_lines(history, verdict)[2].startswith(f"  faults: {line}")
    assert run_record(history, verdict)["faults"][0].effects == 1 - len(unused)


def test_campaigns_names_a_valid_campaign_once_and_has_the_table_on_request(knhk):
    assert [line for line in knhk("campaigns", "small.toml").splitlines() if line.startswith(("small", "["))] == [
        "[ 1/1] small: valid"
    ]
    assert re.search(r"^small +x +valid +\d of 1", knhk("campaigns", "small.toml", "--verbose"), re.M)


def test_with_a_time_limit_campaigns_counts_the_seconds(knhk):
    first, *lines = knhk("campaigns", "small.toml", "--for", "50s").splitlines()
    assert "within 50 s" in first
    assert [line for line in lines if re.fullmatch(r"\[ ?\d+/50 s\] small: valid", line)]


def test_list_has_one_line_for_each_reason(knhk, monkeypatch):
    others = [*((name, "no leader") for name in "abcdef"), ("g", "no lock")]
    monkeypatch.setattr("harness.cli.search_commands.runnable_campaigns", lambda _, where: ([], others))
    assert knhk("list", code=2).splitlines()[-2:] == ["  a, b, c, d and 2 more: no leader", "  g: no lock"]
    assert knhk("list", "--verbose", code=2).count("needs more") == len(others)


def test_list_prints_the_claim_as_fitted_to_the_subject(knhk, monkeypatch):
    slow = read_campaign(bundled()["bad-latency"])
    monkeypatch.setattr("harness.cli.search_commands.runnable_campaigns", lambda _, where: ([(slow, where)], []))
    assert slow.fit.shows and slow.fit.shows != slow.shows
    assert knhk("list").splitlines()[-1].split(maxsplit=1) == ["bad-latency", slow.shows]
    assert knhk("list", *HASTY).splitlines()[-1].split(maxsplit=1) == ["bad-latency", slow.fit.shows]


def test_the_length_of_a_fault_that_ends_at_once_has_no_exponent():
    assert [duration(seconds) for seconds in (0, 1e-9, 2e-6)] == ["0 ms", "1 ns", "0.002 ms"]
