"""Writes the report of a store: pages for people, report.json for programs, and summary.md for a CI job."""

from __future__ import annotations

import re
from pathlib import Path

import msgspec

from checkers.history import HistoryError
from harness.report.directory import INDEX, OVERVIEW, SUMMARY, prepare, write_whole
from harness.report.index_page import index_page
from harness.report.job_summary import markdown
from harness.report.overview import Collector
from harness.report.run_page import run_page
from harness.report.stored import read_run, run_directories
from harness.support.errors import BadInput
from harness.support.progress import progress

REPORT = "report"
"""Its directory in the store."""
_STEM_MAX = 240


def write_report(store: Path) -> Path:
    """Write the report of all runs in `store`, and return the path of its first page.  Raises BadInput."""
    if not store.is_dir():
        raise BadInput(str(store), "", "is not a directory with stored runs")
    directory = store / REPORT
    collector = Collector(store)
    try:
        pages = _pages(run_directories(store))
        prepare(directory, pages)
        for page, path in progress(pages.items(), total=len(pages), what="report"):
            try:
                run = read_run(path)
                write_whole(directory / page, run_page(run).encode())
            except (BadInput, HistoryError) as error:
                collector.cannot_read(path, error)
                continue
            collector.take(run, page)
        overview = collector.overview()
        write_whole(directory / OVERVIEW, msgspec.json.encode(overview))
        write_whole(directory / SUMMARY, markdown(overview).encode())
        write_whole(directory / INDEX, index_page(overview).encode())
    except OSError as error:
        raise BadInput(str(directory), "", f"cannot be written: {error.strerror}") from None
    return directory / INDEX


def _pages(runs: list[Path]) -> dict[str, Path]:
    """The runs by the names of their pages.  A user may have given any name to a run's directory."""
    pages: dict[str, Path] = {}
    for run in runs:
        stem = re.sub(r"[^A-Za-z0-9._-]", "_", f"{run.parent.name}-{run.name}")[:_STEM_MAX]
        pages[f"{stem}~{len(pages)}.html" if f"{stem}.html" in pages else f"{stem}.html"] = run
    return pages
