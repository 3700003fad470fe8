"""latency.hlog, and the percentiles in the report."""

import json
from collections import Counter

import pytest
from hdrh.histogram import HdrHistogram
from hdrh.log import HistogramLogReader

from harness.cli.parser import main
from harness.report.latency import MergedLatencies
from harness.report.run_page import run_page
from harness.report.stored import NOT_RECORDED, StoredRun
from harness.run.execution import execute
from harness.run.records.histograms import latency_log
from harness.run.records.latencies import encoded_latencies
from tests.harness.latency.timed_subjects import own_plan, service, service_file

PAUSE = {"fault": "pause", "nodes": [0], "start_s": 1.2, "duration_s": 0.5}
CAMPAIGN = """
name = "paused"
shows = "-"
load = { duration_s = 3 }
workloads = [{ type = "gset", rate = 100, clients = 100 }]
faults = [{ fault = "pause", nodes = [0], start_s = 1.2, duration_s = 0.5 }]
"""


@pytest.fixture
def paused(tmp_path):
    subject = service(tmp_path)
    return execute(own_plan(subject, faults=[PAUSE], duration_s=3, clients=100), subject=subject, repeat=False)


def test_the_log_has_each_second_for_all_requests_and_for_each_action(paused, tmp_path):
    sent = [op for op in paused.evidence.operations if op.invoke.by_client]
    log = latency_log(paused.history)
    of_reads = [line.split(",") for line in log.splitlines() if line.startswith("Tag=read,")]
    counts = {float(line[1]): HdrHistogram.decode(line[4]).get_total_count() for line in of_reads}
    assert counts == Counter(op.invoke.intended // 10**9 for op in sent if op.action == "read")

    (tmp_path / "latency.hlog").write_text("".join(line for line in log.splitlines(True) if "Tag=" not in line))
    reader = HistogramLogReader(str(tmp_path / "latency.hlog"), HdrHistogram(1, 3600 * 10**9, 3))
    seconds = list(iter(reader.get_next_interval_histogram, None))
    reader.close()
    assert sum(second.get_total_count() for second in seconds) == len(sent)
    assert [second.get_max_value() > 400e6 for second in seconds] == [False, True, False]


def test_a_damaged_histogram_costs_only_its_own_run(paused):
    merged = MergedLatencies()
    for encoded in (encoded_latencies(paused.evidence), {"calm": "HIST"}, {"other": ""}):
        merged.add(NOT_RECORDED, "x", "sim", encoded)
    assert [row.runs for row in merged.rows()] == [1]


@pytest.mark.parametrize("stores_runs", [False, True])
def test_the_report_adds_up_the_seeds_of_a_campaign_without_a_budget(tmp_path, stores_runs):
    (tmp_path / "paused.toml").write_text(CAMPAIGN)
    common = [str(tmp_path / "paused.toml"), "--subject", str(service_file(tmp_path)), "--store", str(tmp_path / "s")]
    for command in [["run", "--seed", seed] for seed in "012"] if stores_runs else [["sweep", "--seeds", "0-2"]]:
        assert main([*command, *common]) == 0
    assert main(["report", str(tmp_path / "s")]) == 0
    (row,) = json.loads((tmp_path / "s" / "report" / "report.json").read_text())["latencies"]
    assert row["runs"] == 3 and row["calm"]["requests"] + row["faulted"]["requests"] == pytest.approx(900, rel=0.05)
    assert row["calm"]["ms"]["p99"] < 20 and 450 < row["faulted"]["ms"]["p99"] < 520
    assert "Latency, over all seeds" in (tmp_path / "s" / "report" / "index.html").read_text()


def test_the_page_of_a_missed_budget_draws_the_latency_over_time(tmp_path):
    subject = service(tmp_path)
    plan = own_plan(subject, faults=[PAUSE], duration_s=3, budget={"max_ms": 50, "window": "all"})
    run = execute(plan, subject=subject, repeat=False)
    page = run_page(StoredRun(tmp_path, plan, run.verdict, run.evidence))
    assert 'class="hdr over-time"' in page and 'class="faulted"' in page and 'class="sequence"' not in page
