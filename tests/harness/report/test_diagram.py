"""The sequence diagram draws an operation from its invocation to its completion, and explains its signs."""

import re
from html import unescape
from pathlib import Path

import msgspec
import pytest

import knhk
from checkers.evidence.evidence import Evidence
from checkers.history import FaultEntry, FaultEvent, History
from faults.descriptions import redescribed
from faults.kinds.kill import Kill
from faults.planned import PlannedFault, Trigger
from harness.backends.simulator.messages import Message, Messages, text_label
from harness.cli.parser import main
from harness.report.diagram import diagram
from harness.report.run_page import run_page
from harness.report.stored import read_run
from harness.run.records.recorder import fault_entry
from tests.checkers.histories import Book, header

HASTY = Path(__file__).resolve().parents[3] / "docs" / "examples" / "gossip-log" / "hasty.toml"
POWER_LOSS = """
name = "small"
shows = "x"
load = { duration_s = 0.3 }
workloads = [{ type = "gset", rate = 300 }]
faults = [{ fault = "kill", disk = "lose-unsynced", nodes = [0, 1], start_s = 0.1, duration_s = 0.1 }]
cluster = { nodes = 2, disk_sync_ms_max = 20 }
"""


def labels(page):
    """The labels of the diagram, from top to bottom."""
    lines = re.findall(r'<tspan x="[^"]+" y="([^"]+)"[^>]*>([^<]*)', page)
    return [unescape(text) for _, text in sorted(lines, key=lambda line: float(line[0]))]


@pytest.fixture(scope="module")
def lost_write(tmp_path_factory):
    folder = tmp_path_factory.mktemp("diagram")
    (folder / "small.toml").write_text(POWER_LOSS)
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(folder)
        result = knhk.run("small.toml", subject=HASTY)
        knhk.shrink(result)
        return result.path.resolve()


def test_a_lost_write_is_acknowledged_before_the_power_loss(lost_write):
    shown = "|".join(labels(run_page(read_run(lost_write))))
    kill = re.escape(Kill(nodes=(0,), disk="lose-unsynced").describe(""))
    assert re.search(rf"^add \d+\|.*acknowledg.*\|{kill}.*end of {kill}.*final read.*returns \{{\}}", shown)


def test_the_schedule_of_the_index_has_the_results(lost_write):
    schedule = [line for line in read_run(lost_write).schedule if not line.startswith("throughout")]
    assert schedule[0].endswith(": done") and schedule[-1].endswith("read gset0: {}")


def test_the_legend_has_the_signs_in_use_and_the_cross_means_only_invalid(lost_write):
    page = run_page(read_run(lost_write))
    legend = page.partition('class="legend"')[2].partition("</ul>")[0]
    assert "from invocation to completion" in legend and "a fault is active" in legend and "lost message" not in legend
    assert set(re.findall(r"✗ (\w+)", page)) == {"invalid"}


def test_a_lost_element_is_shown_once(lost_write, capsys):
    assert "lost" in [anomaly.name for result in read_run(lost_write).verdict.results for anomaly in result.anomalies]
    page = run_page(read_run(lost_write))
    assert "<strong>lost</strong>" not in page and "set_full calls it lost" in page
    main(["check", str(lost_write)])
    main(["show", str(lost_write)])
    text = capsys.readouterr().out
    assert "the same elements as lost-write" in text and not re.search(r"^ *lost[: ]", text, re.M)


@pytest.mark.usefixtures("without_shrinking")
def test_show_takes_the_newest_failure(lost_write, monkeypatch, capsys, tmp_path):
    monkeypatch.chdir(lost_write.parents[2])
    assert main(["run", "baseline", "--subject", str(HASTY)]) == 0 and main(["show"]) == 0
    assert f"the newest failure: store/small/{lost_write.name}\n" in capsys.readouterr().out
    assert main(["show", str(tmp_path)]) == 64 and "has no runs yet" in capsys.readouterr().err


def test_a_result_stands_below_the_reply_that_brings_it_and_a_label_keeps_its_value():
    book = Book(header(s="gset"))
    book.read(0, [7])
    evidence = Evidence(book.history)
    (read,) = evidence.operations
    frame = b'{"type": "reply", "padding": "' + b"x" * 300 + b'", "value":7}'
    reply = Message(read.start_ns + 1, 1, 0, text_label(frame), len(frame), "delivered", read.end_ns)
    shown = labels(diagram(evidence, None, Messages([reply])))
    assert shown[0] == "read" and shown[-2] == "returns {7}" and shown[-3].endswith('"value":7}')


def test_a_fault_does_not_shade_the_node_between_its_nodes():
    book = Book(header(s="gset"))
    book.add(1, 1)
    faults = [FaultEntry("f", "kill", True, nodes=[0, 2])]
    history = History(
        header(s="gset", faults=faults), [*book.history.events, FaultEvent(fault="f", stage="injected", t=9)]
    )
    assert diagram(Evidence(history), None).partition("legend")[0].count('class="band"') == 2


def test_a_fault_names_the_other_node_whose_crash_point_it_waits_for():
    book = Book(header(s="gset"))
    book.add(1, 1)
    trigger = Trigger(after="sync", node=1, count=1, what="log", before=True)
    kill = redescribed(PlannedFault(id="f", fault=Kill(nodes=(2,)), start=trigger))
    events = [*book.history.events, FaultEvent(fault="f", stage="injected", t=9)]
    plan = {"faults": [msgspec.to_builtins(kill)]}
    with_kill = msgspec.structs.replace(header(s="gset", faults=[fault_entry(kill)]), plan=plan)
    shown = " ".join(labels(diagram(Evidence(History(with_kill, events)), None)))
    assert "before node 1 syncs log" in shown and "node 2" not in shown
