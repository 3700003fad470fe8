"""Job queue: each accepted job takes effect in time, once unless `repeats` allows more, and no other job does.

    `repeated-job`      a read lists more than one effect of a job
    `refused-job-done`  a job has an effect, although each of its submissions was refused
    `phantom-job`       a read lists an id that no client had submitted to this queue
    `lost-job`          a final read lacks an accepted job.  In the simulator, a longer wait may show that the job is
                        only `late`, or that the system is `stuck`
    `late`              a job that the final reads lacked took effect afterwards
    `blocked-id`        with `resends`: the outcome of a job was unknown, and its id is not accepted again by the
                        deadline, although a new id is

A job of unknown outcome may have an effect or none.  A read before the final ones may be stale.

Unknown: a final read is missing, no job was accepted, or jobs are missing on a machine that had no idle CPU.

Cannot see: an effect that comes after the last read; two effects that the subject lists as one.

For maintainers: `checkers.long_wait` judges the longer wait.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from checkers.checker import Checker, Options
from checkers.deadline import deadline_advice
from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.exposure.warm_up import is_of_warm_up
from checkers.history import FaultEvent, Header, History
from checkers.queue.job_effects import EFFECTS, NAME, Job, Queue, queues_of, workers_of
from checkers.service.errors import frequent_errors
from checkers.traits import Traits
from checkers.verdict import Anomaly, CheckResult, Note, Reason, missing_answers, no_final_read, not_tested, result
from checkers.words import clip, short, times

REPEATED, REFUSED_BUT_DONE, PHANTOM = "repeated-job", "refused-job-done", "phantom-job"
LOST, LATE, BLOCKED = "lost-job", "late", "blocked-id"
RESENDER = "resend"
"""The role of the harness's client that sends ids again after the heal."""
NO_RESENDS = 'no id was submitted again; if a job\'s id is an idempotency key, add "resends" to tolerates'
SUBMISSIONS_CITED = 3


class JobOptions(Options, frozen=True, kw_only=True):
    """With `repeats`, a job may take effect more than once.  With `resends`, the harness submits ids again."""

    repeats: bool = False
    resends: bool = False


def options_in(header: Header) -> JobOptions | None:
    """Return None if this checker does not judge the run."""
    return next((JobOptions(**check.options) for check in header.checks if check.name == NAME), None)


def awaits_repeats(history: History) -> bool:
    """Whether the run must last until its deadline: a second effect comes only when the job's lease has run out."""
    options = options_in(history.header)
    if options is None or options.repeats:
        return False
    return options.resends or any(isinstance(event, FaultEvent) for event in history.events)


def check(evidence: Evidence, options: JobOptions) -> CheckResult:
    queues = [Queue(evidence, entry.name) for entry in queues_of(evidence.header)]
    anomalies = [anomaly for queue in queues for anomaly in _wrong_effects(queue, options)]
    unknown: list[Reason] = [reason for queue in queues for reason in _missing_evidence(evidence, queue)]
    overdue = [anomaly for queue in queues for anomaly in _missing_jobs(evidence, queue)]
    overdue += [anomaly for queue in queues for anomaly in _blocked_ids(queue)]
    if overdue and _is_deadline_over(evidence) and (busy := evidence.too_busy):
        unknown.append(busy.about(overdue[0].message))
    else:
        anomalies += overdue
    jobs = (job for queue in queues for job in queue.jobs.values() if not any(map(is_of_warm_up, job.submissions)))
    figures = _figures([job for job in jobs if not _is_new(evidence, job)])
    if not figures["jobs_accepted"]:
        if not unknown:
            figures["too_few_answers"] = True
        unknown.append(missing_answers("no job was accepted"))
    notes: list[Note] = [] if options.resends else [not_tested(NO_RESENDS)]
    return result(NAME, anomalies, unknown=unknown, notes=notes, figures=figures)


def _figures(jobs: Sequence[Job]) -> dict[str, int]:
    return {
        "jobs_accepted": sum(job.accepted is not None for job in jobs),
        "jobs_done": sum(job.shown_by is not None for job in jobs),
        "jobs_repeated": sum(job.repeated_by is not None for job in jobs),
        "jobs_resent": sum(any(op.ok for op in job.submissions[1:]) for job in jobs),
    }


def _missing_evidence(evidence: Evidence, queue: Queue) -> Iterator[Reason]:
    if queue.malformed:
        yield f"{queue.name}: {EFFECTS} returned {short(queue.malformed[0].result)}, and not a list of ids"
    elif absent := evidence.unread(queue.name, {read.node for read in queue.reads if read.final}):
        yield no_final_read(queue.name, absent)


def _anomaly(name: str, job: Job, what: str, shown_by: Sequence[Operation]) -> Anomaly:
    """Cite the job's first submissions, the accepted one, and the operations that show the anomaly."""
    submissions = [*job.submissions[:SUBMISSIONS_CITED], *filter(None, [job.accepted])]
    last = max(op.number for op in shown_by)
    lines = {op.number for op in (*submissions, *shown_by) if op.invoked_at <= last}
    return Anomaly(name, f"{job.queue}: {what}", sorted(lines), {"object": job.queue, "job": job.id})


def _wrong_effects(queue: Queue, options: JobOptions) -> Iterator[Anomaly]:
    for job in queue.jobs.values():
        if (read := job.shown_by) is None:
            continue
        submitted = [op for op in job.submissions if op.invoked_at < read.number]
        if not submitted:
            what = f"{short(job.id)} has an effect, but no client had submitted that id to this queue"
            yield _anomaly(PHANTOM, job, what, [read])
        elif all(op.outcome == "fail" for op in submitted):
            what = f"{job.id} was done{_by(job, read)}, although it was refused with {frequent_errors(submitted)}"
            yield _anomaly(REFUSED_BUT_DONE, job, what, [read])
        if (read := job.repeated_by) is not None and not options.repeats:
            sent = sum(op.invoked_at < read.number for op in job.submissions)
            what = f"{job.id} was done {times(queue.copies(job, read))}{_by(job, read)}, and submitted {times(sent)}"
            if sent > 1:
                what += " under the same id"
            yield _anomaly(REPEATED, job, what, [read])


def _by(job: Job, read: Operation) -> str:
    workers = dict.fromkeys(workers_of(job.id, read.result))
    return f" by {clip(' and '.join(workers), 100)}" if workers else ""


def _is_new(evidence: Evidence, job: Job) -> bool:
    """Whether the job came after the final reads."""
    return bool(evidence.recovery and job.submissions) and job.submissions[0].number >= evidence.recovery[0].number


def _missing_jobs(evidence: Evidence, queue: Queue) -> Iterator[Anomaly]:
    finals = {op.node: op for op in evidence.ops(EFFECTS, outcome="ok", object=queue.name) if op.final}
    reads = [read for read in finals.values() if read.node in evidence.header.core and read not in queue.malformed]
    for job in queue.jobs.values():
        if job.accepted is None or _is_new(evidence, job) or _may_be_forgotten(evidence, job):
            continue
        if lacking := [read for read in reads if not queue.copies(job, read)]:
            yield _missing(evidence, job, lacking[0])


def _may_be_forgotten(evidence: Evidence, job: Job) -> bool:
    return all(evidence.wipes.may_lose(op) for op in job.submissions if op.ok)


def _after_heal_s(evidence: Evidence, op: Operation) -> float:
    healed = max((phase.t for _, phase in evidence.phases if phase.phase == "heal"), default=0)
    return (op.end_ns - healed) / 1e9


def _missing(evidence: Evidence, job: Job, final_read: Operation) -> Anomaly:
    when, shown_by = f"{_after_heal_s(evidence, final_read):.1f} s after the heal", job.shown_by
    if shown_by is not None and shown_by.invoked_at < final_read.number:
        what = f"{job.id} was accepted and done, but node {final_read.node} does not list its effect {when}"
        return _anomaly(LOST, job, what, [shown_by, final_read])
    what = f"{job.id} was accepted, and had no effect {when}"
    if shown_by is None or shown_by.final:  # the reads of a long wait are final, and `long_wait` judges them
        return _anomaly(LOST, job, what, [final_read])
    done_s = _after_heal_s(evidence, shown_by)
    what += (
        f"; it was done after {done_s:.1f} s, when new jobs had come. Unless the workers needed these to wake up, "
        f"{deadline_advice(round(done_s * 1e9))}"
    )
    return _anomaly(LATE, job, what, [final_read, shown_by])


def _is_deadline_over(evidence: Evidence) -> bool:
    """Until then, the harness asks this checker whether to go on waiting, and a busy machine must not end the wait."""
    return evidence.end >= (evidence.healed or 0) + evidence.header.deadline.total_ns


def _blocked_ids(queue: Queue) -> Iterator[Anomaly]:
    """When its time is over, the resending client submits a new id, and then each blocked id for the last time."""
    firsts = (job.submissions[0] for job in queue.jobs.values() if job.submissions)
    new_id = next((op for op in firsts if op.ok and _is_of_resender(op)), None)
    for job in queue.jobs.values():
        resends = [op for op in job.submissions[1:] if _is_of_resender(op)]
        if new_id is None or not resends or resends[-1].ok or resends[-1].number < new_id.number:
            continue
        tried_s = (resends[-1].end_ns - resends[0].start_ns) / 1e9
        what = (
            f"{job.id} was submitted again for {tried_s:.1f} s after the heal, and only got "
            f"{frequent_errors(resends)}, although a new id was accepted. "
        )
        if job.accepted is None:
            what += "If the system frees an id later than that by design, raise deadline_s in the subject file"
        else:
            what += "If that answer means that the queue has the job already, let submit return"
        yield _anomaly(BLOCKED, job, what, [new_id, resends[-1]])


def _is_of_resender(op: Operation) -> bool:
    return op.process.endswith(f".{RESENDER}")


CHECKER = Checker(
    name=NAME,
    check=check,
    anomalies=(REPEATED, REFUSED_BUT_DONE, PHANTOM, LOST, LATE, BLOCKED),
    options=JobOptions,
    usual=lambda run: False,  # a workload names it
    traits=Traits(under_any_fault=True),
)
