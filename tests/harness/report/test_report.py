"""The report shows what failed, with the command that repeats it, and takes no name for HTML."""

import json
import re
import shlex
from html.parser import HTMLParser
from pathlib import Path
from shutil import copytree, ignore_patterns, rmtree, which
from subprocess import run
from threading import Thread

import msgspec
import pytest
import requests

from checkers.evidence.evidence import Evidence
from checkers.history import read_history
from harness.cli import commands
from harness.cli.parser import main
from harness.report import charts, job_summary
from harness.report.charts import chart_data
from harness.report.diagram import diagram
from harness.report.html import EMPTY
from harness.report.marks import marks_of
from harness.report.serve import server_for
from harness.report.stored import first_anomaly, read_run
from harness.report.write import write_report
from harness.run.records.store import VERDICT
from knhk_mesh.crdt.lwwregister import LWWRegister
from tests.checkers.histories import MS, Book, header

PAGE_BYTES_MAX = 3_000_000
HOSTILE = '</script><script>document.title="taken"</script><img src=x onerror=alert(1)>'


class WellFormed(HTMLParser):
    """Fails if an element is not closed, or if another is closed instead."""

    def __init__(self):
        super().__init__()
        self.open, self.text = [], []

    def handle_starttag(self, tag, attrs):
        if tag not in EMPTY:
            self.open.append(tag)

    def handle_endtag(self, tag):
        if tag not in EMPTY:
            assert self.open.pop() == tag

    def handle_data(self, data):
        if self.open and self.open[-1] not in ("script", "style"):
            self.text.append(data)


def text_of(page: Path) -> str:
    """The text that a reader sees, without the elements around it."""
    assert page.stat().st_size < PAGE_BYTES_MAX
    parser = WellFormed()
    parser.feed(page.read_text())
    assert parser.open == []
    return "".join(parser.text)


@pytest.fixture(scope="module")
def store(tmp_path_factory, registers):
    """A failing run with its smallest schedule, and a valid run."""
    path = tmp_path_factory.mktemp("report") / "store"
    with pytest.MonkeyPatch.context() as patch:  # the planted bug `register_takes_the_last_to_arrive`
        patch.setattr(LWWRegister, "_take", lambda self, write: setattr(self, "_last", write))
        patch.setattr(commands, "AT_ONCE_S", 120.0)  # enough on a busy machine, too
        assert main(["run", registers, "--store", str(path)]) == 1
    assert main(["run", "baseline", "--store", str(path)]) == 0
    return path


def pages(store):
    index = write_report(store)
    return index, {path.name.partition("-")[0]: path for path in index.parent.glob("*.html") if path != index}


def test_the_pages_name_the_failure_and_the_command_that_repeats_it(store):
    index, runs = pages(store)
    smallest = (store / "registers" / "latest").resolve() / "smallest"
    for page in (index, runs["registers"]):
        text = text_of(page)
        assert "wrong-value" in text and "written last was" in text and f"./knhk replay {smallest}" in text
    assert "1 distinct failure in 2 runs" in text_of(index)
    assert "wrong-value" not in text_of(runs["baseline"])
    assert all((index.parent / name).is_file() for name in re.findall(r'href="([^"]+\.html)"', index.read_text()))


def test_a_page_has_words_before_counters(store):
    text = text_of(pages(store)[1]["registers"])
    assert text.index("requests succeeded") < text.index("All counters") < text.index("latency_p50_ms")
    assert re.search(r"\d effects, .*dropped \d", text) and "bites" not in text


def test_a_schedule_whose_shrinking_stopped_is_not_called_smallest(store, tmp_path):
    copied = copytree(store / "registers/latest", tmp_path / "registers/20260101T000000.000000Z-0")
    assert "The smallest schedule" in text_of(pages(tmp_path)[1]["registers"])
    (copied / "smallest/unfinished").touch()
    index, runs = pages(tmp_path)
    for text in (text_of(index), text_of(runs["registers"]), index.with_name("summary.md").read_text()):
        assert "Shrinking stopped early" in text and "smallest schedule" not in text
    assert f"knhk shrink {copied}" in text_of(runs["registers"])


def test_a_long_schedule_is_folded_and_follows_the_short_ones(store, tmp_path):
    short = copytree(store / "registers/latest", tmp_path / "registers/20260101T000000.000000Z-0")
    long = tmp_path / "registers/20260102T000000.000000Z-0"
    for copy in (long, long / "smallest"):
        copytree(short, copy, ignore=ignore_patterns("smallest"))
    first, second = json.loads((write_report(tmp_path).parent / "report.json").read_text())["failures"]
    assert str(short) in first["repeat"] and "operations within" in " ".join(second["schedule"])


def test_a_node_that_only_ends_like_another_is_left_out(store, tmp_path):
    smallest = (store / "registers" / "latest").resolve() / "smallest" / "history.jsonl"
    calm = [line for line in smallest.read_text().splitlines(keepends=True) if '"name":"accepted"' not in line]
    (tmp_path / "history.jsonl").write_text("".join(calm))
    history = read_history(tmp_path / "history.jsonl")
    drawn = diagram(Evidence(history), None)
    assert f"Left out: {len(history.header.nodes) - 2} node" in drawn and drawn.count('class="life"') == 2


def test_the_report_is_also_json_and_markdown(store):
    directory = write_report(store).parent
    (failure,) = json.loads((directory / "report.json").read_text())["failures"]
    summary = (directory / "summary.md").read_text()
    assert failure["name"] == "wrong-value" and [line.count(": done") for line in failure["schedule"]] == [1, 1, 0, 0]
    assert failure["repeat"] in summary and "1 of 2 runs passed, in 2 campaigns" in summary


def test_a_summary_is_cut_where_it_is_too_long(store, monkeypatch):
    monkeypatch.setattr(job_summary, "SUMMARY_BYTES_MAX", 300)
    summary = (write_report(store).parent / "summary.md").read_text()
    assert len(summary.encode()) <= 300 and summary.endswith(f"{job_summary.MORE}\n")


@pytest.fixture
def hostile(store, tmp_path):
    """A store in which messages and names of nodes contain HTML."""
    copytree(store, tmp_path / "store", symlinks=True)
    found = (tmp_path / "store" / "registers" / "latest").resolve()
    for path in found.rglob("*.json*"):
        text = path.read_text()
        path.write_text(text.replace("lwwregister0", json.dumps(HOSTILE)[1:-1]))
    return tmp_path / "store"


def test_hostile_names_stay_text(hostile):
    index, runs = pages(hostile)
    for page in (index, runs["registers"]):
        assert HOSTILE in text_of(page)
        assert "<img" not in page.read_text() and "</script><script>document" not in page.read_text()


def test_a_run_without_a_verdict_is_unknown_and_no_success(store, tmp_path):
    copytree(store / "baseline", tmp_path / "baseline", symlinks=True)
    found = (tmp_path / "baseline" / "latest").resolve()
    (found / VERDICT).unlink()
    text = text_of(write_report(tmp_path))
    assert read_run(found).verdict.validity == "unknown"
    assert "? unknown" in text and "was interrupted" in text and "✓" not in text


def test_a_damaged_run_is_named(store, tmp_path):
    copytree(store / "baseline", tmp_path / "baseline", symlinks=True)
    ((tmp_path / "baseline" / "latest").resolve() / VERDICT).write_text("{")
    assert "is not a verdict" in text_of(write_report(tmp_path))


def test_ordinary_points_are_thinned_out_and_the_contradiction_stays(store, monkeypatch):
    run = read_run((store / "registers" / "latest").resolve())
    against = first_anomaly(run)
    whole = chart_data(run.evidence, against)
    monkeypatch.setattr(charts, "POINTS_MAX", 10)
    thin = chart_data(run.evidence, against)
    assert len(thin["operations"]) < len(whole["operations"]) / 10 and thin["every"] > 10
    assert [one for one in thin["operations"] if one[5]] == [one for one in whole["operations"] if one[5]] != []


@pytest.mark.parametrize("stage", ["lifted", "skipped"])
def test_a_fault_is_drawn_until_it_was_lifted_or_could_not_be_put_in_force(stage):
    book = Book(header(s="gset", faults=["f0"]))
    book.fault("f0", "injected")
    book.fault("f0", stage)
    book.add(0, 1)
    evidence = Evidence(book.history)
    assert [one[:2] for one in chart_data(evidence, None)["faults"]] == [[0.001, 0.002]]
    assert [(one.t, one.kind) for one in marks_of(evidence, None) if one.fault] == [
        (MS, "injected"),
        (2 * MS, "lifted"),
    ]


def test_passed_runs_of_the_simulator_are_counted_without_being_stored(tmp_path):
    campaign = tmp_path / "short.toml"
    campaign.write_text('name = "short"\nshows = "x"\nload.duration_s = 1\nworkloads = [{ type = "gset" }]\n')
    assert main(["sweep", str(campaign), "--seeds", "0-1", "--store", str(tmp_path)]) == 0
    (tally,) = msgspec.json.decode((write_report(tmp_path).parent / "report.json").read_bytes())["campaigns"]
    assert (tally["seeds"], tally["passed"], tally["runs"]) == (2, 2, 2)


def test_a_store_that_is_none_is_refused(tmp_path, capsys):
    assert main(["report", str(tmp_path / "none")]) == 64
    assert "is not a directory with stored runs" in capsys.readouterr().err


def test_the_report_is_served_and_cannot_be_changed(store):
    with server_for(store, "127.0.0.1", 0) as server:
        Thread(target=server.serve_forever, daemon=True).start()
        url = f"http://127.0.0.1:{server.server_port}/"
        assert "1 distinct failure in 2 runs" in requests.get(url, timeout=10).text
        assert requests.put(f"{url}report/index.html", data="", timeout=10).status_code == 501
        server.shutdown()


@pytest.mark.skipif(which("chromium") is None, reason="chromium is not installed")
def test_a_browser_finds_no_error(hostile, tmp_path):
    index, runs = pages(hostile)
    for page in (index, *runs.values()):
        command = ["chromium", "--headless", "--no-sandbox", "--disable-gpu", f"--user-data-dir={tmp_path / 'profile'}"]
        options = ["--enable-logging=stderr", "--virtual-time-budget=5000", "--dump-dom"]
        ended = run([*command, *options, page.as_uri()], capture_output=True, text=True, timeout=120)
        assert "</html>" in ended.stdout and "CONSOLE" not in ended.stderr, ended.stderr
        assert "<title>taken</title>" not in ended.stdout


def copied_failure(store, to, subject=None):
    copytree((store / "registers" / "latest").resolve(), to)
    if subject is not None:
        first, _, events = (to / "history.jsonl").read_text().partition("\n")
        (to / "history.jsonl").write_text(json.dumps(json.loads(first) | {"subject": subject}) + "\n" + events)
    return to


def overview_of(store):
    return json.loads(write_report(store).with_name("report.json").read_text())


def test_only_the_pages_of_the_last_report_are_removed(store, tmp_path):
    gone = copied_failure(store, tmp_path / "x" / "my-bug")
    report = write_report(tmp_path).parent
    (report / "coverage.html").write_text("mine")
    (report / "saved.html").write_bytes((report / "x-my-bug.html").read_bytes())
    rmtree(gone)
    write_report(tmp_path)
    assert {path.stem for path in report.iterdir()} == {"coverage", "saved", "index", "report", "summary"}


@pytest.mark.parametrize("name", ["index.html", "report.json", "summary.md", "x-my-bug.html"])
@pytest.mark.parametrize("is_link", [False, True])
def test_a_file_of_the_user_is_not_overwritten(store, tmp_path, capsys, name, is_link):
    copied_failure(store, tmp_path / "x" / "my-bug")
    own = tmp_path / "report" / name
    own.parent.mkdir()
    if is_link:
        own.symlink_to(tmp_path / "elsewhere")
    own.write_text("{}")
    assert main(["report", str(tmp_path)]) == 64
    assert f"{own}: was not written by knhk" in capsys.readouterr().err
    assert own.read_text() == "{}" and list(own.parent.iterdir()) == [own]


def test_two_subjects_of_one_name_stay_apart_and_a_moved_one_does_not(store, tmp_path):
    for name, file in enumerate(["a.toml", "a.toml", "b.toml"]):
        subject = {"name": "mesh", "file": f"/{name}/{file}", "in_project": file}
        last = copied_failure(store, tmp_path / "x" / str(name), subject)
    line = {"campaign": "registers", "backend": "sim", "seed": 9, "virtual_s": 1, "subject": subject}
    (tmp_path / "counted.jsonl").write_text(json.dumps(line | {"fingerprint": read_run(last).fingerprint}))
    found = overview_of(tmp_path)
    assert [(len(failure["runs"]), failure["alike"]) for failure in found["failures"]] == [(2, 0), (1, 1)]
    assert [tally["runs"] for tally in found["campaigns"]] == [2, 2]
    for name in ("index.html", "summary.md"):
        assert "Subjects: mesh (a.toml), mesh (b.toml)" in (tmp_path / "report" / name).read_text()


def test_a_repeated_try_is_counted_and_shown_with_its_reason(store, tmp_path):
    first, _ = (copytree(store / "baseline" / "latest", tmp_path / "x" / name) for name in "12")
    (first / VERDICT).write_text('{"validity": "unknown", "results": [], "load": "outside"}')
    (first / "retried.json").write_text('{"number": 1, "reason": "outside-load"}')
    found = overview_of(tmp_path)
    (tally,) = found["campaigns"]
    assert found["failures"] == [] and (tally["runs"], tally["passed"], tally["retried"]) == (2, 1, 1)
    for name in ("index.html", "x-1.html"):
        assert "1 was retried, because load from outside" in (tmp_path / "report" / name).read_text()
    assert "1 of 1 run passed, in 1 campaign; retries: 1" in (tmp_path / "report/summary.md").read_text()


def test_copied_runs_have_their_own_pages_and_quoted_commands(store, tmp_path):
    runs = [copied_failure(store, tmp_path / name) for name in ("a/b-c", "a-b/c", "x/it's `a` #bug?")]
    copied_failure(store, tmp_path / "x" / "latest")  # as in a CI artifact
    found = overview_of(tmp_path)
    assert len({entry["page"] for entry in found["runs"]}) == len(found["runs"]) == 3
    repeat = found["failures"][0]["repeat"]
    assert shlex.split(repeat)[2:] == [str(runs[2] / "smallest")]
    assert repeat in text_of(tmp_path / "report/index.html") and repeat in (tmp_path / "report/summary.md").read_text()


def test_a_page_says_how_the_campaign_was_fitted(store, tmp_path):
    plan = copied_failure(store, tmp_path / "x" / "1") / "plan.json"
    plan.write_text(json.dumps(json.loads(plan.read_text()) | {"fitted": ["gset for <orset>"]}))
    assert "gset for <orset>" in text_of(write_report(tmp_path).with_name("x-1.html"))


def test_a_night_begins_with_what_was_tested_and_is_compared_with_its_own_subject(tmp_path):
    parts = [{"name": name, "ok": True, "said": "-"} for name in ("tested", "canary")]
    common = {"subject": "mesh", "next_seed": 0, "failures": [], "parts": parts}
    nights = [
        common | {"name": f"2026010{day}T000000Z", "subject_file": file, "figures": {"runs": day}}
        for day, file in enumerate(["a.toml", "b.toml", "a.toml"], 1)
    ]
    (tmp_path / "nights.jsonl").write_text("\n".join(map(json.dumps, nights)))
    store = tmp_path / nights[-1]["name"]
    store.mkdir()
    assert overview_of(store)["night"]["trends"] == [{"name": "runs", "values": [1, 3]}]
    assert re.search("Subject: mesh.*tested.*canary.*Trends", text_of(store / "report/index.html"))
