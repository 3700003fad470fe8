"""The terminal, the summary and the page say the same about a night's commit, machine and costs."""

import msgspec
import pytest

from checkers.history import NodeEvent, Phase
from harness.nightly.commit import Commit
from harness.nightly.commit_cost import CommitCost, commit_cost
from harness.nightly.night_words import night_lines
from harness.nightly.record import NIGHTS, MachineLoad, Night
from harness.nightly.trends import night_figures
from harness.plan.reading import append_line
from harness.report.nights import compared
from harness.report.write import write_report
from harness.run.records.store import HISTORY, count_run
from tests.harness.report.test_measurements import CERTIFIED, answers, counted, real_run, simulated  # noqa: F401
from tests.harness.report.test_report import HOSTILE, text_of


def add_night(nights, day, **fields):
    fields = {"figures": {}} | fields
    night = Night(name=f"2026010{day}T000000Z", subject="mesh", next_seed=0, failures=[], parts=[], **fields)
    append_line(nights / NIGHTS, night)
    (nights / night.name).mkdir()
    return night, nights / night.name


def texts(night, store):
    index = write_report(store)
    return "\n".join(night_lines(night, store)), index.with_name("summary.md").read_text(), text_of(index)


def test_all_name_the_commit(tmp_path):
    night, store = add_night(tmp_path, 1, commit=Commit("0123456789abcdef", changed=True))
    assert all("0123456789ab, with uncommitted changes" in text for text in texts(night, store))


def test_the_words_of_git_stay_text(tmp_path):
    _, store = add_night(tmp_path, 1, commit=Commit(problem=HOSTILE))
    index = write_report(store)
    assert HOSTILE in text_of(index) and HOSTILE not in index.read_text()
    assert "<script>" not in index.with_name("summary.md").read_text()


@pytest.mark.parametrize(
    ("load", "was_full"),
    [(None, False), (MachineLoad(2, 0, 0.05), False), (MachineLoad(2, 1), True), (MachineLoad(0, 0, 0.6), True)],
)
def test_all_say_whether_the_machine_was_full(tmp_path, load, was_full):
    night, store = add_night(tmp_path, 1, load=load)
    assert ["The machine was full" in text for text in texts(night, store)] == [was_full] * 3


def test_a_figure_of_a_full_machine_is_shown_but_in_no_trend(tmp_path):
    add_night(tmp_path, 1, figures={"latency": 10})
    _, busy = add_night(tmp_path, 2, figures={"latency": 900}, disturbed=["latency"])
    _, quiet = add_night(tmp_path, 3, figures={"latency": 12})
    assert "left out: 900 on a full machine" in text_of(write_report(busy))
    (trend,) = compared(quiet).trends
    assert (trend.values, trend.before, trend.disturbed) == ([10, None, 12], 10, None)


@pytest.mark.parametrize("own", [True, False])
def test_only_outside_load_disturbs_a_stored_run(simulated, tmp_path, own):  # noqa: F811
    run = real_run(simulated, tmp_path)
    end = 10**12
    full = NodeEvent(node=0, name="starved", monotonic=end, wall=0, t=end, data={"for_ns": end, "own": own})
    with (run / HISTORY).open("ab") as history:
        history.write(msgspec.json.Encoder().encode_lines([full, Phase(t=end, phase="done")]))
    disturbed = [] if own else ["ticks, times their specification: baseline on local over TCP"]
    assert night_figures(tmp_path, {}).disturbed == disturbed


def test_missed_ticks_have_the_measured_reason_beside_them(tmp_path):
    cost = CommitCost(signature_ns=45_000, commit_ns={1: 60_000, 64: 224_000})
    night, store = add_night(tmp_path, 1, commit_cost=cost)
    count_run(store, counted({"specification_exceeded_by": 489}, backend="local"))
    for text in ("\n".join(night_lines(night, store)), text_of(write_report(store))):
        assert "180 ticks: 60 times the budget" in text and "64 operations, each takes 14 ticks" in text


def test_the_cost_of_each_batch_is_measured():
    cost = commit_cost()
    assert list(cost.commit_ns) == [1, 8, 64] and min(cost.signature_ns, *cost.commit_ns.values()) > 0


@pytest.mark.parametrize(
    ("proven", "words"),
    [(23, "proven: 23. The other 15 showed no fork"), (0, "None was seen to fork"), (38, "was proven: 38.")],
)
def test_byzantine_nodes_without_a_fork_have_not_got_away(proven, words):
    answer = answers(counted(CERTIFIED | {"byzantine_nodes": 38, "nodes_proven": proven}))["Quorum"].summary
    assert words in answer and "of 38" not in answer
