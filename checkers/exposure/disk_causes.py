"""Says what the disks have done that may explain an invalid run.  A sweep prints these notes with the schedule."""

from __future__ import annotations

from collections.abc import Sequence

from checkers.evidence.emptied_files import emptied_files_notes
from checkers.evidence.evidence import Evidence
from checkers.evidence.failed_syncs import failed_sync_notes
from checkers.exposure.exposure import NO_DISK
from checkers.verdict import CheckResult


def disk_notes(evidence: Evidence, results: Sequence[CheckResult]) -> list[str]:
    return [*failed_sync_notes(evidence), *emptied_files_notes(evidence), *_unused_disks_notes(evidence, results)]


def _unused_disks_notes(evidence: Evidence, results: Sequence[CheckResult]) -> list[str]:
    has_lost = any(anomaly.name.startswith("lost") for result in results for anomaly in result.anomalies)
    unused = {told.node for told in evidence.told("disk-unused")}
    if has_lost and len(unused) == len(evidence.header.nodes):
        return [f"no node wrote to its disk after the set-up; {NO_DISK}"]
    return []
