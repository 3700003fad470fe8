"""Builds, runs, replays and shrinks campaigns from Python."""

from __future__ import annotations

from pathlib import Path
from typing import Any

from checkers.checker import Checker
from checkers.linear.model import Model
from harness.explain.render import failing_anomalies
from harness.fit.fit import RunTarget, plan_for
from harness.fit.runnable.obstacles import plan_obstacles
from harness.plan.campaign import Campaign, Transport, campaign_from, read_campaign
from harness.plan.plan import Plan
from harness.plan.workloads.workload import Workload, as_json
from harness.project import find_project
from harness.run.execution import Result, execute
from harness.run.records.store import RunDirectory, read_verdict
from harness.run.target import read_replay, where_to
from harness.shrink.shrink import BUDGET_S
from harness.shrink.smallest import find_smallest
from harness.support.errors import Unsupported
from harness.support.frozen_time import keep_real_time
from harness.support.named import reference_to

PathLike = Path | str


def campaign(name: str, shows: str = "The subject keeps its promises.", **tables: Any) -> Campaign:
    """Return a campaign with the same tables as in TOML.  Raises BadInput.

    A Workload, a checker or a class of faults may stand in place of its "module:name".
    """
    directories = list(map(str, tables.pop("python_path", ())))
    tables = by_reference(tables, directories)
    return campaign_from(
        as_json({"name": name, "shows": shows, "python_path": directories, **tables}, name), source=name
    )


def by_reference(value: Any, directories: list[str]) -> Any:
    """Return `value` with a reference in place of each piece of code.  `directories` gets those of the modules."""
    if isinstance(value, Workload | Checker | Model) or callable(value):
        return reference_to(value, directories)
    if isinstance(value, dict):
        return {key: by_reference(inner, directories) for key, inner in value.items()}
    return [by_reference(inner, directories) for inner in value] if isinstance(value, list | tuple) else value


def run(
    campaign: Campaign | PathLike,
    *,
    seed: int = 0,
    subject: PathLike | None = None,
    backend: str | None = None,
    transport: Transport | None = None,
    store: PathLike | None = None,
) -> Result:
    """Run a campaign, which may be given by its name or its file, and store the run.  The defaults are the project's.

    Raises BadInput and Unsupported.  An invalid verdict raises nothing.
    """
    if not isinstance(campaign, Campaign):
        campaign = read_campaign(find_project().campaign_file(Path(campaign)))
    where = where_in_project(subject, backend, transport)
    return _execute(plan_for(campaign, seed, where, source=campaign.name), where, store)


def replay(
    run: Result | PathLike,
    *,
    subject: PathLike | None = None,
    backend: str | None = None,
    store: PathLike | None = None,
) -> Result:
    """Run the plan of a stored run again, by default with its own subject and backend."""
    plan, where, _ = read_replay(_path(run), backend=backend, subject=Path(subject) if subject else None)
    return _execute(plan, where, store)


def shrink(run: Result | PathLike, *, seconds: float = BUDGET_S) -> Result | None:
    """Return a run of the smallest schedule that shows an anomaly of `run`; None if no new run shows one.

    In the simulator, the default limit counts work, so each machine finds the same schedule.  Other `seconds` are CPU
    time.
    """
    keep_real_time()
    path = _path(run)
    plan, where, _ = read_replay(path, backend=None, subject=None)
    anomalies = failing_anomalies(read_verdict(path))
    found = find_smallest(
        plan,
        anomalies,
        where=where,
        beside=path,
        budget_s=seconds,
        longest_s=0,
        on_servers=True,
        counts_work=seconds == BUDGET_S,
    )
    return None if found is None else found.outcome


def where_in_project(subject: PathLike | None, backend: str | None, transport: Transport | None) -> RunTarget:
    project, file = find_project(), Path(subject) if subject else None
    return where_to(backend or project.backend(file), file or project.subject, transport)


def require_possible(plan: Plan, where: RunTarget) -> None:
    if reasons := plan_obstacles(plan, where.backend, where.subject):
        raise Unsupported("; ".join(reasons))


def _execute(plan: Plan, where: RunTarget, store: PathLike | None) -> Result:
    keep_real_time()
    require_possible(plan, where)
    directory = RunDirectory.in_store(Path(store or find_project().store), plan.campaign, plan.seed)
    return execute(plan, backend=where.backend, subject=where.subject, directory=directory)


def _path(run: Result | PathLike) -> Path:
    path = run.path if isinstance(run, Result) else Path(run)
    if path is None:
        raise ValueError("this run was not stored")
    return path
