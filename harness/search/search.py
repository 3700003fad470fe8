"""The entry point of every search over seeds.

`knhk campaigns`, `knhk sweep`, the nightly run and the pytest plugin all call `search`.  They differ only in their
`Work`, which says what to run, and in their `Until`, which says when to stop.  This module chooses the loop that
suits the work, and cleans up the store afterwards, also after Ctrl-C.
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
    """Run the campaigns of `work`, and yield each one as soon as its last run has ended or was abandoned.

    The results are added to `work.totals`.  Nothing runs until the caller iterates.
    """
    _register_campaigns(work)
    _load_accepted_bugs(work)
    loop = _choose_loop(work, until)
    start_stamp = stamp()
    try:
        with loop.stack:
            yield from loop.run()
    finally:  # the workers have ended, so nobody else writes into the store
        if work.store is not None:
            for _, job in loop.running.values():
                clean_up_abandoned_runs(work.store, job.progress.campaign.name, job.seeds)
            work.totals.unfinished += prune_unfinished_runs(work.store, since=start_stamp)
        work.totals.ended = time.monotonic()


def _register_campaigns(work: Work) -> None:
    """List each campaign in the totals, so that the summary can also name those that never get a run."""
    for progress in work.campaigns:
        obstacle = "; ".join(progress.result.lacking)  # why the campaign cannot run here, or ""
        situations = situations_for(progress.campaign, progress.where)
        work.totals.ledger.expect(progress.name, named=progress.named, obstacle=obstacle, situations=situations)
        if obstacle:
            work.totals.coverage.skip(progress.campaign.name, progress.where, obstacle)


def _load_accepted_bugs(work: Work) -> None:
    """Give each campaign the known bugs of its subject that the user has accepted, and that fail no search."""
    project = work.project or find_project()
    subjects = {progress.where.subject.file: progress.where.subject for progress in work.campaigns}
    accepted = {file: accepted_bugs(project, subject) for file, subject in subjects.items()}
    for progress in work.campaigns:
        progress.accepted = accepted[progress.where.subject.file]
        progress.accepted.add_to_ledger(work.totals.ledger)


def _choose_loop(work: Work, until: Until) -> Loop:
    has_real_nodes = not all(has_virtual_time(progress.where.backend) for progress in work.campaigns)
    may_share_machines = work.jobs != 1 or work.dask is not None
    if has_real_nodes and may_share_machines:
        return ClusterLoop(work, until, real=True)
    if not has_real_nodes and until.runs < inf:
        return ListedLoop(work, until)
    return Loop(work, until, real=has_real_nodes)
