"""The entry to every search over seeds.

`campaigns`, both sweeps, `nightly` and the pytest items differ only in their `Work` and their `Until`.  This module
chooses the loop that suits the work, and clears up after it, also after Ctrl-C.
"""

from __future__ import annotations

import time
from collections.abc import Iterator
from math import inf

from harness.backends.registry import has_virtual_time
from harness.fit.runnable.obstacles import situations_for
from harness.project import find_project
from harness.run.records.store import stamp
from harness.search.known_bugs.corpus import accepted_bugs
from harness.search.loops.clusters import ClusterLoop
from harness.search.loops.listed_loop import ListedLoop
from harness.search.loops.loop import Loop
from harness.search.seeds.unfinished import clean_up_abandoned_runs, prune_unfinished_runs
from harness.search.work import CampaignProgress, Until, Work


def search(work: Work, until: Until) -> Iterator[CampaignProgress]:
    """Do the work, and yield each campaign as soon as its last run has ended, or was abandoned."""
    for progress in work.campaigns:
        obstacle = "; ".join(progress.result.lacking)
        situations = situations_for(progress.campaign, progress.where)
        work.totals.ledger.expect(progress.name, named=progress.named, obstacle=obstacle, situations=situations)
        if obstacle:
            work.totals.coverage.skip(progress.campaign.name, progress.where, obstacle)
    _note_accepted_bugs(work)
    loop = _loop_for(work, until)
    begun = stamp()
    try:
        with loop.stack:
            yield from loop.run()
    finally:  # the workers have ended, so nobody else writes into the store
        if work.store is not None:
            for _, job in loop.running.values():
                clean_up_abandoned_runs(work.store, job.progress.campaign.name, job.seeds)
            work.totals.unfinished += prune_unfinished_runs(work.store, since=begun)
        work.totals.ended = time.monotonic()


def _note_accepted_bugs(work: Work) -> None:
    project = work.project or find_project()
    subjects = {progress.where.subject.file: progress.where.subject for progress in work.campaigns}
    accepted = {file: accepted_bugs(project, subject) for file, subject in subjects.items()}
    for progress in work.campaigns:
        progress.accepted = accepted[progress.where.subject.file]
        progress.accepted.add_to_ledger(work.totals.ledger)


def _loop_for(work: Work, until: Until) -> Loop:
    real = not all(has_virtual_time(progress.where.backend) for progress in work.campaigns)
    may_share_machines = work.jobs != 1 or work.dask is not None
    if real and may_share_machines:
        return ClusterLoop(work, until, real=True)
    if not real and until.runs < inf:
        return ListedLoop(work, until)
    return Loop(work, until, real=real)
