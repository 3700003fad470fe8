"""Which tests may be skipped in CI.  Any other skip fails there: a machine that lacks something would stay green."""

import os
import re

EXPECTED = (
    "only in the nightly profile",
    "its seeds draw too few of them",
    "its licence forbids some uses",
    "names no folder with public histories",
    "it is only for (x86-64|arm64)",
    "chromium is not installed",
    "loro has no wheels for this Python",
    "etcd [.0-9]+ is not on PATH",  # the stage `servers` fetches it, and then runs that test
)
WITHOUT_ROOT = ("needs root|only root",)


def is_expected(reason, *, root=None):
    root = os.geteuid() == 0 if root is None else root
    return any(re.search(pattern, reason) for pattern in (*EXPECTED, *(() if root else WITHOUT_ROOT)))


def fail_if_unexpected(report, *, only_quick=False):
    """`only_quick` means `make test`, which starts no engine.  Its tests in containers are also in another part."""
    if not report.skipped or hasattr(report, "wasxfail"):
        return
    if only_quick and "containers" in report.keywords:
        return
    reason = report.longrepr[2].removeprefix("Skipped: ")
    if not is_expected(reason):
        report.outcome, report.longrepr = "failed", f"tests/skips.py does not expect this skip in CI: {reason}"
