"""Runs campaigns as pytest items.  An item runs one seed, or several seeds if there are many.

`knhk_pytest` defines the options, the markers, and which files are campaigns.

An item fails if the verdict is not the expected one.  An unknown verdict also fails.  An item is skipped if the backend
cannot do what the campaign needs, or if all its seeds were left out.  If the whole backend is missing, every item
fails, because a test run that runs nothing must not pass.  With --knhk-allow-skips, these items are skipped.  Bad input
gives one line with the place.

The campaigns of `harness.embedded_mesh` have their own subject, the public `Mesh`.  They run whenever the reference
mesh is tested.  If no backend is named, each has its own; a missing one then only skips the campaign.

Each item's report carries its ledger.  After the last item, `conclude` judges them together, as it judges a sweep.  A
reason that no item has shown, such as a campaign whose seeds were all left out, becomes one more failed test.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from typing import Any

import msgspec
import pytest

from checkers.service import read_only
from faults.kinds import KINDS, kind_of
from faults.kinds.link import LinkSpec
from harness.api.pytest_projects import in_project_of, project_of
from harness.backends.registry import BACKENDS, has_virtual_time, refusal, where_else
from harness.embedded_mesh import places as embedded
from harness.explain import summary
from harness.explain.render import outcome_line
from harness.fit.fit import RunTarget, plan_for, transports_for
from harness.fit.runnable.obstacles import plan_obstacles
from harness.outcome.conclusion import conclude
from harness.outcome.ledger import AcceptedBug, Ledger
from harness.outcome.words import accepted_lines, reason_lines, result_line
from harness.plan.bundled import LARGE
from harness.plan.campaign import Campaign, read_campaign
from harness.run.execution import execute
from harness.run.target import read_replay, where_to
from harness.search.known_bugs.accepted import NO_COVER
from harness.search.known_bugs.corpus import (
    CORPUS,
    CorpusEntry,
    accepted_bugs,
    caveat,
    entry_name,
    entry_target,
    is_entry,
    json_files,
    read_entry,
    retest_entry,
    retest_lines,
)
from harness.search.known_bugs.retest import Retest
from harness.search.summary.coverage import Coverage
from harness.search.summary.ending import omissions_of
from harness.search.sweep import sweep_campaign
from harness.shrink.smallest import AT_ONCE_S, unshrunk_lines
from harness.support.errors import BadInput
from harness.support.frozen_time import keep_real_time
from harness.support.output import plain, plain_lines

SEEDS_SIMULATED = 5
SEEDS_REAL = 1
SEEDS_EMBEDDED = 2
"""A simulated run of the public `Mesh` takes seconds, because it has real transports."""
ITEMS_MAX = 20
"""The most items for one campaign over one transport.  If there are more seeds, each item runs several."""
_SEEDS = re.compile(r"\[(?:[a-z]+-)?(\d{1,18})(?:-(\d{1,18}))?\]$")


def summary_lines(reports: Sequence[Any], *, verbose: bool = True) -> list[str]:
    """Return what the items of these reports have tested, for each project."""
    groups = _by_project(reports)
    lines = []
    for root, own in groups.items():
        if len(groups) > 1:
            lines.append(plain(f"the project in {os.path.relpath(root)}:" if root else "outside any project:"))
        lines += _summary_of_project(own, verbose=verbose)
    return lines


def _by_project(reports: Sequence[Any]) -> dict[str, list[Any]]:
    """Two projects may have campaigns of one name, and the runs of one are no evidence for the other."""
    groups: dict[str, list[Any]] = {}
    for report in reports:
        groups.setdefault(getattr(report, "knhk_project", ""), []).append(report)
    return groups


def _summary_of_project(reports: Sequence[Any], *, verbose: bool) -> list[str]:
    """Return what the items of these reports have tested, their repeated tries, and passes that prove little."""
    coverage = Coverage()
    tries = []
    ledger = ledger_of(reports)
    for report in reports:
        coverage.merge(msgspec.json.decode(report.knhk_coverage, type=Coverage))
        tries += [
            f"{report.nodeid}: {value}"
            for name, value in report.user_properties
            if name in ("knhk-retried", "knhk-caveat")
        ]
    tested = (
        coverage.lines(omissions_of(ledger), verbose=verbose)
        if coverage.subjects or not (tries or ledger.accepted)
        else []
    )
    conclusion = conclude(ledger)
    result = [result_line(ledger, conclusion), *reason_lines(conclusion)] if ledger.campaigns else []
    return [plain(line) for line in (*result, *accepted_lines(ledger), *tested, *tries)]


def ledger_of(reports: Iterable[Any]) -> Ledger:
    ledger = Ledger()
    for report in reports:
        ledger.merge(msgspec.json.decode(getattr(report, "knhk_ledger", "") or "{}", type=Ledger))
    return ledger


def further_failures(reports: Sequence[Any], config: pytest.Config) -> list[pytest.TestReport]:
    """Return a failed report for each campaign's file that has not passed, although none of its items says so."""
    return [failure for own in _by_project(reports).values() for failure in _further_failures_of_project(own, config)]


def _further_failures_of_project(reports: Sequence[Any], config: pytest.Config) -> list[pytest.TestReport]:
    ledger = ledger_of(reports)
    may_run_nothing = config.getoption("--knhk-allow-skips") and not ledger.runs and not ledger.left_out
    if not ledger.campaigns or may_run_nothing:
        return []
    files = {name: report.nodeid.partition("::")[0] for report in reports for name in ledger_of([report]).campaigns}
    any_item_failed = any(report.failed for report in reports)
    lines_by_file: dict[str, list[str]] = {}
    for reason in conclude(ledger).reasons:
        is_shown = reason.topic == "runs" or (any_item_failed and not reason.name)
        if not is_shown and reason.topic != "store":  # the item has warned of the store
            file = files.get(reason.name) or next(iter(files.values()))
            lines_by_file.setdefault(file, []).append(reason.words)
    return [
        pytest.TestReport(file, (file, 0, "all its seeds together"), {}, "failed", plain_lines(lines), "call")
        for file, lines in lines_by_file.items()
    ]


def campaign_file(path: Path, parent: pytest.Collector) -> pytest.Collector | None:
    """Return the collector for a campaign's file; None for a large one, unless the file or its folder was named."""
    if path.resolve().parent == LARGE and not any(map(parent.session.isinitpath, (path, path.parent))):
        return None
    if embedded.is_embedded(path) and not _tests_public_mesh(path, parent.config):
        return None
    if str(path).isprintable():
        return CampaignFile.from_parent(parent, path=path)
    return CampaignFile.from_parent(parent, path=path, nodeid=plain(path.name))  # pytest prints the id


def _tests_public_mesh(campaign: Path, config: pytest.Config) -> bool:
    """Whether the options ask for this campaign of the public `Mesh`.  Processes can run each of them."""
    try:
        subject = where_of_options(config, path=campaign).subject.file
    except BadInput:  # the other campaigns say it
        return False
    if config.getoption("--knhk-replay"):
        return subject == embedded.SUBJECT
    backends = (None, "local", embedded.backend_of(campaign))
    return subject in (None, embedded.SUBJECT) and config.getoption("--knhk-backend") in backends


def corpus_file(path: Path, parent: pytest.Collector) -> pytest.Collector | None:
    """Return the collector for a known bug; None with --knhk-replay.  The bundled ones are only for the simulator."""
    option = parent.config.getoption
    if option("--knhk-replay") or (option("--knhk-backend") not in (None, "sim") and path.resolve().parent == CORPUS):
        return None
    return CorpusFile.from_parent(parent, path=path)


def check_options(config: pytest.Config) -> None:
    """Raise UsageError for options that are wrong or do not fit together."""
    backend = config.getoption("--knhk-backend")
    if backend is not None and backend not in BACKENDS:
        raise pytest.UsageError(plain(f'--knhk-backend: unknown backend "{backend}"; one of {", ".join(BACKENDS)}'))
    try:
        where = where_of_options(config)
        problem = BACKENDS["sim"].setup_obstacle(where.subject) if where.backend == "sim" else None
    except BadInput as error:
        raise pytest.UsageError(*map(plain, (str(error), *getattr(error, "__notes__", ())))) from None
    if problem is not None:
        advice = where_else(where.subject, option="--knhk-backend", only_real=True)
        raise pytest.UsageError(
            plain(f"--knhk-subject: {where.subject.name} in the simulator: {refusal(problem, advice)}")
        )


def where_of_options(config: pytest.Config, transport: str | None = None, *, path: Path | None = None) -> RunTarget:
    """Return where to run the file `path`, from the options, the plan to replay or its project.  Raises BadInput."""
    backend, subject, replay = (config.getoption(f"--knhk-{name}") for name in ("backend", "subject", "replay"))
    file = Path(subject) if subject else None
    if replay is not None:
        return read_replay(Path(replay), backend=backend, subject=file).where
    project = project_of(config, path)
    return where_to(backend or project.backend(file), file or project.subject, transport)


def _where_of_campaign(path: Path, config: pytest.Config, transport: str | None = None) -> RunTarget:
    """Raises BadInput."""
    if embedded.is_embedded(path):
        return where_to(config.getoption("--knhk-backend") or embedded.backend_of(path), embedded.SUBJECT)
    return where_of_options(config, transport, path=path)


def store_of(config: pytest.Config, path: Path | None = None) -> Path:
    """Return the store for the runs of the file `path`."""
    project, named = project_of(config, path), config.getoption("--knhk-store")
    if not named:
        return project.store
    return Path(named) if project.root == project_of(config).root else config.invocation_params.dir / named


def require_backend(config: pytest.Config, where: RunTarget, *, is_optional: bool = False) -> None:
    """Fail the test if its backend is missing.  If the backend is optional, or with --knhk-allow-skips, skip it."""
    if problem := BACKENDS[where.backend].setup_obstacle(where.subject):
        if is_optional or config.getoption("--knhk-allow-skips"):
            pytest.skip(plain(f"the {where.backend} backend is not here: {problem}"))
        message = f"the {where.backend} backend was asked for and is not here: {problem}"
        pytest.fail(plain(f"{message}; --knhk-allow-skips makes it a skip"), pytrace=False)


def markers(campaign: Campaign) -> set[str]:
    """Return a campaign's markers for `-m`: one for each kind of fault, and "quorum" if its nodes need one."""
    found = {KINDS[kind_of(fault)].marker for fault in campaign.faults if kind_of(fault) in KINDS}
    if any(isinstance(fault, LinkSpec) and (fault.replay or fault.alter) for fault in campaign.faults):
        found.add("byzantine")
    if campaign.cluster.roster or read_only.NAME in campaign.fit.keep_checks:
        found.add("quorum")
    return found


class CampaignFile(pytest.File):
    """Collects the items of one campaign."""

    def collect(self) -> Iterator[pytest.Item]:
        """Yield an item for each batch of seeds.  On real nodes, each transport has its own items.

        The names of a user's items have the transport only if there are several.

        With --knhk-replay, yield one item.
        """
        option = self.config.getoption
        name = self.path.stem
        try:
            with in_project_of(self.config, self.path):
                campaign = read_campaign(self.path)
                where = _where_of_campaign(self.path, self.config)
                plan_for(campaign, option("--knhk-seed"), where, source=self.path.name)
        except BadInput as error:
            raise self.CollectError(plain(str(error))) from None
        for marker in sorted(markers(campaign)):
            self.add_marker(marker)
        if option("--knhk-replay"):
            yield ReplayItem.from_parent(self, name=plain(name))
            return
        simulated = has_virtual_time(where.backend)
        count = SEEDS_SIMULATED if simulated else SEEDS_REAL
        transports = (None,) if simulated else transports_for(campaign, where)
        if embedded.is_embedded(self.path):  # the seed draws the transport
            count, transports = min(count, SEEDS_EMBEDDED), (None,)
        has_choice = where.subject.kind.contract and len(transports) > 1
        shows_transport = where.subject.file is None or has_choice
        for transport in transports if shows_transport else transports[:1]:
            for seeds in self._batches(count):
                label = transport if shows_transport else None
                title = plain(_title(name, label, seeds))
                nodeid = f"{self.nodeid}::{title}"  # without it, --lf of pytest 9.2 misreads the bracket
                yield CampaignItem.from_parent(
                    self, name=title, nodeid=nodeid, transport=transport, label=label, seeds=seeds
                )

    def _batches(self, count: int) -> list[range]:
        """Return the seeds of each item: first the seeds of the options, then the seeds in node ids."""
        first = self.config.getoption("--knhk-seed")
        end = first + (self.config.getoption("--knhk-seeds") or count)
        size = -(-(end - first) // ITEMS_MAX)
        planned = [range(at, min(at + size, end)) for at in range(first, end, size)]
        return list(dict.fromkeys([*planned, *self._named()]))

    def _named(self) -> Iterator[range]:
        """Yield the seeds in pytest node ids, so that such an item can run again without further options."""
        for name in self._selected_names():
            if found := _SEEDS.search(name):
                yield range(int(found[1]), int(found[2] or found[1]) + 1)

    def _selected_names(self) -> list[str]:
        """Return the names of this file's items on the command line, and with --lf or --ff those that failed last."""
        node_ids = list(self.config.args)
        if self.config.getoption("lf", False) or self.config.getoption("failedfirst", False):
            node_ids += self.config.cache.get("cache/lastfailed", {})
        parts = (node_id.partition("::") for node_id in node_ids)
        return [name for file, _, name in parts if Path(file).name == self.path.name]


def _title(campaign: str, transport: str | None, seeds: range) -> str:
    """Return an item's name, such as "halves[7]", "halves[quic-7]" or, for several seeds, "halves[0-14]"."""
    parts = [*([transport] if transport else []), seeds[0], *([seeds[-1]] if len(seeds) > 1 else [])]
    return f"{campaign}[{'-'.join(map(str, parts))}]"


class _Item(pytest.Item):
    """An item that needs a backend.  If a campaign fails, it shows an explanation instead of a traceback."""

    knhk_coverage = ""
    knhk_ledger = ""
    """What the item has tested, and its outcomes, as JSON."""

    knhk_project = ""
    """The root of its project."""

    def setup(self) -> None:
        keep_real_time()

    def runtest(self) -> None:
        self.knhk_project = str(project_of(self.config, self.path).root or "")
        with in_project_of(self.config, self.path):
            self.run()

    def run(self) -> None:
        raise NotImplementedError

    def repr_failure(self, excinfo: pytest.ExceptionInfo[BaseException], style: Any = None) -> Any:
        """Return only the explanation, because a traceback of the harness says nothing about the mesh."""
        if isinstance(excinfo.value, CampaignFailed | BadInput):
            return plain_lines([*excinfo.value.args, *getattr(excinfo.value, "__notes__", ())])
        return super().repr_failure(excinfo, style)

    def reportinfo(self) -> tuple[Path, int | None, str]:
        """Return the campaign's file and the item's name for pytest's report."""
        return Path(plain(str(self.path))), 0, f"campaign {self.name}"


class CampaignItem(_Item):
    """Runs seeds of one campaign over one transport.

    `label` is the transport if the item's name has it.  `failed_seed` is the node id of the first seed that failed.
    """

    def __init__(self, *, transport: str | None, seeds: range, label: str | None = None, **more: Any) -> None:
        super().__init__(**more)
        self._transport = transport
        self._label = label
        self._seeds = seeds
        self.is_batch = len(seeds) > 1
        self.failed_seed: str | None = None

    def run(self) -> None:
        """Run the seeds.  Fail if a verdict is unexpected, and explain the first such verdict; with -vv, each.

        With -x, stop at the first of them that is not unknown.
        """
        option = self.config.getoption
        where = _where_of_campaign(self.path, self.config, self._transport)
        require_backend(
            self.config, where, is_optional=embedded.is_embedded(self.path) and not option("--knhk-backend")
        )
        coverage, ledger = Coverage(), Ledger()
        result = sweep_campaign(
            self.path,
            seeds=self._seeds,
            until_caught=option("maxfail") == 1,
            where=where,
            store=store_of(self.config, self.path),
            shrink_s=AT_ONCE_S,
            coverage=coverage,
            ledger=ledger,
            named=self.session.isinitpath(self.path),
            project=project_of(self.config, self.path),
        )
        self.knhk_ledger = msgspec.json.encode(ledger).decode()
        self.knhk_coverage = msgspec.json.encode(coverage).decode()
        self.user_properties += [
            ("knhk-subject", plain(where.subject.name)),
            ("knhk-tries", result.seeds + len(result.retried)),
            *(("knhk-retry-reason", earlier.reason) for earlier in result.retried),
            *(("knhk-retried", plain(earlier.line())) for earlier in result.retried),
            *(("knhk-fitted", plain(change)) for change in result.fitted),
        ]
        if result.unstored is not None and not result.unexpected:
            self.warn(pytest.PytestWarning(plain(f"not stored: {result.unstored}")))
        if result.lacking:
            pytest.skip(plain(result.lines()[0]))
        head, *explained = result.lines(verbose=option("verbose") > 1)
        self.add_report_section("call", "campaign", plain(head))
        if result.unexpected:
            seed = result.unexpected[0].seed
            title = plain(_title(self.path.stem, self._label, range(seed, seed + 1)))
            self.failed_seed = f"{self.nodeid.rpartition('::')[0]}::{title}"
            raise CampaignFailed(*(line.removeprefix("  ") for line in explained))


class ReplayItem(_Item):
    """Runs the stored plan of --knhk-replay, if the plan belongs to this campaign."""

    def run(self) -> None:
        """Run the plan, and fail if its verdict is not the expected one."""
        option = self.config.getoption
        subject = Path(option("--knhk-subject")) if option("--knhk-subject") else None
        plan, where, instead = read_replay(
            Path(option("--knhk-replay")), backend=option("--knhk-backend"), subject=subject
        )
        if plan.campaign != self.path.stem:
            pytest.skip(plain(f"--knhk-replay: the plan is of {plan.campaign}"))
        if instead is not None:
            self.warn(pytest.PytestWarning(plain(instead)))
        require_backend(self.config, where)
        needed = plan_obstacles(plan, where.backend, where.subject)
        if needed:
            pytest.skip(plain("; ".join(needed)))
        outcome = execute(plan, backend=where.backend, subject=where.subject)
        if not outcome.as_expected:
            lines = summary.summary_lines(outcome.history, outcome.verdict)
            raise CampaignFailed(outcome_line(outcome), *lines, *unshrunk_lines(plan, Path(option("--knhk-replay"))))


class CorpusFile(pytest.File):
    """Collects one known bug."""

    def collect(self) -> Iterator[pytest.Item]:
        """Yield the test that replays this bug's schedule."""
        yield CorpusItem.from_parent(self, name=self.path.stem)


class CorpusItem(_Item):
    """Runs the smallest schedule of a known bug, and fails unless the bug is shown to be gone, or is accepted."""

    known_bug = True

    def where(self) -> RunTarget:
        entry = read_entry(self.path)
        if self.config.getoption("--knhk-subject"):
            return where_to(entry.backend, where_of_options(self.config).subject.file)
        return entry_target(entry, self.path, project_of(self.config, self.path))

    def run(self) -> None:
        if not is_entry(self.path):
            pytest.skip("has no key of a known bug")
        project = project_of(self.config, self.path)
        entry, subject = read_entry(self.path), where_of_options(self.config, path=self.path).subject
        if self.path.resolve().parent == CORPUS and subject.file is not None:
            pytest.skip(plain(f"a known bug of the reference mesh, and the subject is {subject.name}"))
        where = self.where()
        require_backend(self.config, where)
        among = len(json_files(CORPUS if self.path.resolve().parent == CORPUS else project.corpus))
        result = retest_entry(entry, self.path, where, accepted_bugs(project, where.subject), among=among)
        if entry.accepted and result.state != "fails otherwise":
            self._report_accepted(entry, result)
        elif explained := retest_lines(entry, result, store_of(self.config, self.path)):
            raise CampaignFailed(*explained)
        for remark in filter(None, [result.describe_nearby(), caveat(entry, where)]):
            self.user_properties.append(("knhk-caveat", plain(remark)))
            self.knhk_coverage = "{}"  # the summary takes only reports that have a coverage

    def _report_accepted(self, entry: CorpusEntry, result: Retest) -> None:
        """An accepted bug is an expected failure, unless it is gone."""
        is_gone = result.state == "gone"
        runs = int(result.state == "shows")
        covers = entry.cover.describe() if runs else NO_COVER
        accepted = AcceptedBug(bug=entry.bug, reason=entry.accepted, covers=covers, runs=runs, is_gone=is_gone)
        self.knhk_ledger = msgspec.json.encode(Ledger(accepted={entry_name(self.path): accepted})).decode()
        self.knhk_coverage = "{}"
        if not is_gone:
            pytest.xfail(plain(f"accepted: {entry.accepted}"))


class CampaignFailed(Exception):
    """An item failed.  Each argument is one line of the explanation."""
