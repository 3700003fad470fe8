"""Whole runs of a Maelstrom program in the simulator."""

import re
import time

import pytest
from msgspec.structs import replace

import knhk
from harness.backends.registry import BACKENDS
from harness.backends.simulator.forked.proxy import processor_time
from harness.backends.simulator.host import WALL_START_NS
from harness.backends.simulator.lockstep import kind
from harness.backends.simulator.lockstep.maelstrom.labels import label
from harness.cli.parser import main
from harness.explain.summary import summary_lines
from harness.plan.work import WorkBudget
from harness.report.diagram import diagram
from harness.report.messages import with_answers
from harness.run.execution import execute
from harness.run.records.store import read_messages
from harness.search.seeds.result_builder import seed_result
from harness.subjects.subject import read_subject
from harness.support.errors import EXIT_UNKNOWN, BadInput
from harness.support.last_words import last_words
from tests.harness.lockstep.odd_subject import lives_of, log_of, needs_virtual_time, odd_campaign, odd_subject, run_odd

pytestmark = needs_virtual_time


def anomalies_of(run):
    return [anomaly for result in run.verdict.results for anomaly in result.anomalies]


def second_run_line(run):
    (line,) = [line for line in summary_lines(run.history, run.verdict) if line.startswith("  deterministic: ")]
    return line


@pytest.mark.smoke
def test_a_correct_program_is_valid_and_gets_a_message_that_is_larger_than_a_pipe(tmp_path):
    run = run_odd(tmp_path, "large")
    assert run.verdict.validity == "valid"
    assert "got 300000 bytes" in log_of(run, 0) + log_of(run, 1)
    assert "traffic" in [result.checker for result in run.verdict.results]
    clocks = [lives_of(run, node)[0]["clock"] for node in (0, 1)]
    assert abs(clocks[0] - clocks[1]) > 0.001  # they start at drawn times


@pytest.mark.parametrize(
    ("way", "cause"),
    [
        ("ends", "exit code 1: the disk is on fire"),
        ("chatters", "printed a line that is no JSON: got a broadcast"),
        ("misaddresses", 'the unknown address "n99"'),
        ("endless-line", "more than 16 MiB"),
    ],
)
def test_a_broken_program_is_invalid_with_its_cause(tmp_path, way, cause):
    crashes = [anomaly for anomaly in anomalies_of(run_odd(tmp_path, way)) if anomaly.name == "node-crashed"]
    assert crashes and all(cause in crash.message for crash in crashes)


def test_a_program_that_never_answers_init_is_bad_input(tmp_path):
    with pytest.raises(BadInput, match="does not start: has not answered init in 10 s"):
        run_odd(tmp_path, "mute")


def test_a_storm_is_invalid_and_names_its_message(tmp_path):
    small_budget = WorkBudget(reserve=1000, per_second=1000, per_operation=0)
    plan = replace(run_odd(tmp_path, "fine").plan, work=small_budget)
    (storm,) = anomalies_of(execute(plan, subject=read_subject(odd_subject(tmp_path, "storms"))))
    assert storm.name == "storm" and storm.data["sample"] == "storm number=0"


def test_a_large_log_is_no_storm(tmp_path):
    small_budget = WorkBudget(reserve=1000, per_second=1000, per_operation=0)
    plan = replace(run_odd(tmp_path, "fine").plan, work=small_budget)
    run = execute(plan, subject=read_subject(odd_subject(tmp_path, "logs")), repeat=False)
    assert run.verdict.validity == "valid"
    assert any(line.startswith("xxx") for line in log_of(run, 0))


def test_what_virtual_time_cannot_follow_is_unknown_and_its_processor_time_counts(tmp_path):
    of_others = processor_time() - time.process_time()
    run = run_odd(tmp_path, "escapes")
    (note,) = run.verdict.results[0].notes
    assert run.verdict.validity == "unknown"
    assert note.startswith("the backend cannot run this program") and note.endswith("use --backend local")
    assert re.search(r"on node \d, .*exec in a thread", note)
    assert processor_time() - time.process_time() > of_others + 0.001


def test_a_failure_repeats_exactly_and_its_diagram_has_a_column_for_the_service(tmp_path):
    run = run_odd(tmp_path, "stored")
    assert run.verdict.validity == "invalid" and "had the same trace" in second_run_line(run)
    record = read_messages(run.path)
    ((number, name),) = record.services.items()
    assert name == "lin-kv"
    assert {message.label for message in record.messages if message.source == number} == {"write_ok"}
    lost = next(anomaly for anomaly in anomalies_of(run) if anomaly.name == "lost-write")
    assert ">lin-kv</text>" in diagram(run.evidence, lost, record)
    request, answer = record.messages[:2]
    assert with_answers([request], record.messages, record.services) == [request, answer]


def test_a_slow_network_is_not_between_a_program_and_its_services(tmp_path):
    campaign = odd_campaign(tmp_path)
    campaign.write_text(campaign.read_text() + "network = { latency_ms = 300.0, jitter_ms = 50.0 }")
    run = knhk.run(campaign, seed=1, subject=odd_subject(tmp_path, "stored"), store=tmp_path / "store")
    delays_ms = [(message.arrived - message.sent) / 1e6 for message in read_messages(run.path).messages]
    assert delays_ms and max(delays_ms) <= 10
    assert seed_result(run, None, []).peer_messages == 0


def test_a_program_that_does_not_repeat_keeps_its_verdict_and_the_difference_is_text(tmp_path):
    run = run_odd(tmp_path, "leaks")
    assert run.verdict.validity == "invalid"
    assert not [result for result in run.verdict.results if result.validity == "unknown"]
    line = second_run_line(run)
    assert "deterministic: no" in line and '"size": ' in line and "}}`; in the second run `" in line


def test_a_script_pauses_kills_and_skews_a_program(tmp_path):
    subject = odd_subject(tmp_path, "fine", tolerates=["kills", "skew"])
    with knhk.Cluster(2, subject=subject, store=tmp_path, deadline_s=0.5) as cluster:
        with cluster.pause(1):
            cluster[0].invoke("add", 1)
            with pytest.raises(knhk.OperationFailed):
                cluster[1].invoke("read")
        assert cluster[1].invoke("read") == [1]
        with cluster.skew(1, offset_ms=3_600_000):
            cluster.kill(1).stop()
            assert cluster[1].invoke("read") == []
        run = cluster.close()
    first, second = lives_of(run, 1)
    assert first["files"] == second["files"] == []
    assert first["clock"] - WALL_START_NS / 1e9 < 1 and 3600 < second["clock"] - first["clock"] < 3610


def test_the_run_and_doctor_say_where_virtual_time_is_impossible(tmp_path, monkeypatch, capsys):
    monkeypatch.setattr(kind, "_why_impossible", lambda: "the kernel is too old")
    assert main(["run", "halves", "--subject", str(odd_subject(tmp_path, "fine"))]) == EXIT_UNKNOWN
    (line,) = "".join(capsys.readouterr()).splitlines()
    assert "the kernel is too old; use --backend local" in line
    (finding,) = BACKENDS["sim"].examine()
    assert (finding.ok, finding.seen) == (False, "the kernel is too old")


def test_a_label_has_the_type_and_the_fields_but_no_ids():
    line = b'{"src":"n0","dest":"n1","body":{"msg_id":7,"items":[1, 2],"type":"gossip"}}\n'
    assert label(line) == "gossip items=[1,2]"


@pytest.mark.parametrize(
    ("cause", "after"),
    [
        ("panic: nil map", "\ngoroutine 1 [running]:\nmain.main()\n\t/src/main.go:7 +0x1d\n"),
        ("n.rb:4:in `index': Illegal index (IndexError)", "\tfrom n.rb:9:in `each'\n"),
        ("TypeError: x is undefined", "    at reply (/n.js:3:5) {\n  code: 13\n}\n\nNode.js v20.1.0\n"),
        ("index out of bounds", "note: run with `RUST_BACKTRACE=1` environment variable to display a backtrace\n"),
        ("KeyError: 'value'", ""),
    ],
    ids=["go", "ruby", "node", "rust", "python"],
)
def test_the_last_words_of_a_program_are_its_error_and_not_its_stack(cause, after):
    assert last_words(f"starting\n{cause}\n{after}") == cause
