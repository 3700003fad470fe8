"""Files are read as editors save them, and a file beyond a limit gets one line."""

import json
import os
import subprocess
import sys
from codecs import BOM_UTF8
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from checkers import history
from checkers.history import DEPTH_MAX, HistoryError, is_too_deep, read_header, read_history
from harness.cli.parser import main
from harness.plan.bundled import bundled
from harness.plan.campaign import read_campaign
from harness.plan.reading import JSON_BYTES_MAX, append_line, read_lines
from harness.plan.stored_plan import read_plan
from harness.report.stored import _verdict
from harness.search.known_bugs.corpus import CORPUS, read_entry
from harness.search.recheck import stored_history
from harness.subjects.subject import read_subject
from harness.support.errors import BadInput
from tests.node_process import ROOT


@pytest.fixture(scope="module")
def run(tmp_path_factory):
    store = tmp_path_factory.mktemp("reading")
    assert main(["run", "baseline", "--store", str(store)]) == 0
    return store / "baseline/latest"


@pytest.mark.parametrize("end", [b"", b"\n", b" \t\r\n\r\n "])
def test_a_byte_order_mark_crlf_and_blank_last_lines_change_nothing(run, tmp_path, end):
    samples = [
        (read_campaign, bundled()["halves"].read_bytes()),
        (read_subject, (ROOT / "docs/examples/naive-gset/subject.toml").read_bytes()),
        (read_entry, min(CORPUS.glob("*.json")).read_bytes()),
        (read_plan, (run / "plan.json").read_bytes()),
        (_verdict, (run / "verdict.json").read_bytes()),
        (read_header, (run / "history.jsonl").read_bytes()),
        (read_history, (run / "history.jsonl").read_bytes()),
        (lambda path: read_lines(path, dict), b'{"a":1}\n{"a":2}\n'),
    ]
    path = tmp_path / "file"
    for read, content in samples:
        path.write_bytes(content)
        clean = read(path)
        path.write_bytes(BOM_UTF8 + content.replace(b"\n", b"\r\n") + end)
        assert read(path) == clean


def test_a_blank_line_between_events_is_refused_because_verdicts_cite_lines(run, tmp_path):
    (tmp_path / "history").write_bytes((run / "history.jsonl").read_bytes().replace(b"\n", b"\n\n", 1))
    with pytest.raises(HistoryError, match="line 2"):
        read_history(tmp_path / "history")


@pytest.mark.parametrize("read", [read_campaign, read_subject])
@pytest.mark.parametrize(
    "text",
    ["a" + ".a" * 400_000 + "=1", "[a" + '. "a"' * 9000 + "]", "a=" + "[" * 9000, "a=" + "[" * 200 + "]" * 200],
    ids=len,
)
def test_deep_toml_is_refused(read, text, tmp_path):
    (tmp_path / "deep.toml").write_text(text)
    with pytest.raises(BadInput, match=r"deep\.toml.*100 levels"):
        read(tmp_path / "deep.toml")


@pytest.mark.parametrize("read", [read_plan, read_entry, _verdict, stored_history, lambda path: read_lines(path, dict)])
def test_deep_json_is_refused(read, tmp_path):
    (tmp_path / "deep.json").write_text('{"a":' * 100_000)
    with pytest.raises(BadInput, match=r"deep\.json.*100 levels"):
        read(tmp_path / "deep.json")


@pytest.mark.parametrize("text", ["", "[" * 200, '"]' * 200, "]\\", '\\"{'])
def test_brackets_in_strings_are_no_levels(text):
    value = text
    for _ in range(DEPTH_MAX):
        value = [text, value, text]
    assert not is_too_deep(json.dumps(value).encode())
    assert is_too_deep(json.dumps([value]).encode())


def test_large_and_endless_files_are_refused(tmp_path, monkeypatch):
    monkeypatch.setattr(history, "LINE_BYTES_MAX", 1 << 20)
    for read in (read_campaign, read_subject, stored_history):
        with pytest.raises(BadInput, match="limit of 1 MiB"):
            read(Path("/dev/zero"))
    (tmp_path / "plan").touch()
    os.truncate(tmp_path / "plan", JSON_BYTES_MAX + 1)
    with pytest.raises(BadInput, match="limit of 256 MiB"):
        read_plan(tmp_path / "plan")


def test_a_line_torn_at_any_byte_costs_only_itself(tmp_path, capsys):
    line = '{"a":["é",12]}'.encode()
    for length in range(1, len(line)):
        path = tmp_path / f"{length}.jsonl"
        path.write_bytes(b'{"a":1}\n' + line[:length])
        assert read_lines(path, dict) == [{"a": 1}]
        append_line(path, {"a": 3})
        assert read_lines(path, dict) == [{"a": 1}, {"a": 3}]
        assert capsys.readouterr().err == f"{path}: line 2 is torn and was skipped\n"


def test_concurrent_appends_lose_no_line(tmp_path):
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(lambda number: append_line(tmp_path / "lines", [number] * 5000), range(40)))
    assert sorted(line[0] for line in read_lines(tmp_path / "lines", list)) == list(range(40))


@pytest.mark.parametrize("program", [[ROOT / "knhk"], [sys.executable, "-m", "harness"]], ids=["script", "module"])
def test_no_module_is_imported_from_the_current_directory(program, run, tmp_path):
    for name in ("msgspec", "signal", "argparse", "checkers"):
        (tmp_path / f"{name}.py").write_text("raise SystemExit(99)")
    done = subprocess.run([*program, "show", run], cwd=tmp_path, capture_output=True, text=True, timeout=120)
    assert done.returncode == 0 and "baseline seed 0: valid" in done.stdout
