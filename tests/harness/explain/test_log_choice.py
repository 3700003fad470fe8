"""Which lines of a log are kept, and which are shown."""

from checkers.history import History, NodeEvent
from harness.explain.log_choice import Focus, chosen_entries
from harness.run.records.log import Line, read_log
from harness.subjects.adapter import log as kept
from harness.subjects.adapter.log import PRINT, Log

SECOND = 10**9
AT_TEN = Focus(cited_ns=[10 * SECOND], others_ns=[4 * SECOND], nodes={0})


def line(seconds, text, node=0):
    return Line(int(seconds * SECOND), 0, node, PRINT, [text])


def chosen(lines, count=5):
    return chosen_entries(sorted(lines, key=lambda line: line.at_ns), AT_TEN, count)


def written(texts_by_time):
    events = []
    log = Log(lambda name, at, data: events.append(NodeEvent(node=0, name=name, monotonic=at, wall=0, t=0, data=data)))
    for at, text in texts_by_time:
        log.write(PRINT, f"{text}\n", at)
    log.close()
    return events, [(line.at_ns, *line.texts) for line in read_log(History(None, events))]


def test_a_long_log_is_whole_but_costs_few_events():
    lines = [(number // 7, f"line {number}") for number in range(7000)]
    events, log = written(lines)
    assert log == lines and len(events) == 2 * kept.LINES_MAX + 1


def test_beyond_the_limit_rare_lines_stay_until_a_second_limit(monkeypatch):
    monkeypatch.setattr(kept, "MORE_LINES_MAX", 100)
    lines = [(number * 1000, "panic: rare" if number == 3000 else f"tick {number}") for number in range(5000)]
    texts = [text for _, text in written(lines)[1]]
    assert "panic: rare" in texts and len(texts) == 2103
    assert [text for text in texts if text.startswith("2898 lines are left out")]
    assert len(written((number * SECOND, "tick") for number in range(5000))[1]) == 2121


def test_repeats_are_folded_but_not_across_a_fault():
    entries = chosen([line(number / 10, f"2026/01/01 00:00:00 retry {number}") for number in range(200)])
    assert [(entry.words, entry.count) for entry in entries] == [("retry 40", 11), ("retry 100", 60)]


def test_a_rare_line_is_not_crowded_out_by_a_restart():
    banner = [line(9.9, f"option {'x' * length}") for length in range(100)]
    assert "became leader" in [entry.words for entry in chosen([*banner, line(9, "became leader", node=1)], count=12)]


def test_a_fatal_line_has_its_stack_and_may_come_after_the_anomaly():
    late = [line(12, text, node=2) for text in ("stopping", "panic: no log", "main.run()", "\tmain.go:7")]
    (entry,) = chosen([line(9.9, "near"), *late], count=1)
    assert (entry.words, entry.stack) == ("panic: no log", ["main.run()", "\tmain.go:7"])
