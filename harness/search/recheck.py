"""Runs the current checkers on stored histories, for `knhk check`.  No node is started.

`judge` checks one history, and `judge_all` checks all runs of a store in parallel.  So a new or fixed checker can
judge old runs.

A history may name a user's checker as `module:name`.  Importing that module runs code, and the history may come from
someone else.  So the caller says by `Imports` which of these checkers may be imported.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from itertools import repeat
from pathlib import Path
from typing import Literal, NamedTuple

import msgspec

from checkers.checker import Checker, Options
from checkers.compose import check
from checkers.history import History, HistoryError, read_history
from checkers.traits import Traits
from checkers.verdict import CheckResult, Validity, Verdict
from harness.explain.render import failing_anomalies
from harness.plan.campaign import Expect
from harness.plan.custom import checkers_named
from harness.plan.reading import NO_MEMORY, require_memory_for
from harness.project import find_project
from harness.run.execution import meets
from harness.run.records.header import contradiction
from harness.run.records.store import HISTORY, VERDICT, read_verdict, read_verdict_file
from harness.shrink.smallest import SMALLEST
from harness.support.errors import BadInput, require
from harness.support.named import is_reference, search_in
from harness.support.progress import progress
from harness.support.system import has_posix
from harness.workers.pool import worker_pool

Imports = Literal["none", "project", "all"]
"""Which of the users' checkers that a history names may be imported.

    none     none of them; their stored results are reused
    project  those in the modules that the current project lists
    all      all of them, also from the directories that the stored plan names
"""


class _AnyOptions(Options, frozen=True, forbid_unknown_fields=False):
    """Accepts and ignores the options of a checker that is not imported."""


class Judged(NamedTuple):
    """A stored run and its new verdict."""

    run: Path
    validity: Validity = "unknown"
    as_expected: bool = False
    anomalies: Sequence[str] = ()
    before: Validity | None = None
    """The validity that was stored with the run.  None if there is none, or if other checkers were chosen this time."""
    error: str = ""
    """Why the run could not be checked."""

    def line(self) -> str:
        """Return one line with the run and its new verdict, and with the stored validity if it differs."""
        was = f" (was {self.before})" if self.before not in (None, self.validity) else ""
        expected = ", as expected" if self.as_expected else ""
        return f"{self.run}: {self.error or self.validity}{expected}{was} {', '.join(self.anomalies)}".rstrip()


def stored_history(path: Path) -> History:
    """Read a history.  Raises BadInput if the file is unreadable, malformed or too large for the memory."""
    try:
        require_memory_for(path)
        return read_history(path)
    except HistoryError as error:
        raise BadInput("", "", str(error)) from None
    except OSError as error:
        raise BadInput(str(path), "", f"cannot be read: {error.strerror}") from None
    except MemoryError:
        pass  # raise outside this block, where the traceback no longer keeps the events in memory
    raise BadInput(str(path), "", NO_MEMORY)


def judge(path: Path, names: Sequence[str] = (), *, imports: Imports = "none") -> tuple[History, Verdict]:
    """Read a history, and return it with a new verdict.  Raises BadInput.

    `names` are the checkers to run.  The default is those that the history lists.  A user's checker in `names` is
    always imported, whatever `imports` says.
    """
    history = stored_history(path)
    problem = contradiction(history.header)
    if problem is not None:
        raise BadInput(str(path), "header", problem)
    # If the harness itself failed, the stored verdict stands.  The history may not show that.
    with suppress(BadInput):
        stored = read_verdict(path.parent)
        if path.name == HISTORY and _reports_harness_failure(stored):
            return history, stored
    try:
        custom = _custom_checkers(history, path, names, imports)
        return history, check(history, names=list(names) or None, custom=custom)
    except ValueError as error:
        raise BadInput(str(path), "header", str(error)) from None


def _reports_harness_failure(verdict: Verdict) -> bool:
    remarks = [remark for result in verdict.results if result.checker == "run" for remark in result.remarks]
    return any(remark.topic == "harness-failed" for remark in remarks)


def _custom_checkers(history: History, path: Path, names: Sequence[str], imports: Imports) -> dict[str, Checker]:
    """Return the users' checkers that `judge` needs, by their `module:name`."""
    header = history.header
    all_names = names or [entry.name for entry in header.checks]
    wanted = [name for name in all_names if is_reference(name)]
    if not wanted:
        return {}
    if imports == "none" and not names:
        results = read_verdict(path.parent).results if path.with_name(VERDICT).is_file() else []
        return {result.checker: _checker_returning(result) for result in results if result.checker in wanted}
    project = find_project()
    folders = list(project.folders)
    if project.subject:
        folders.append(project.subject.parent)
    search_in(folder.resolve() for folder in folders)
    if imports == "all":  # the only case in which the stored run decides where code is imported from
        search_in(header.plan.get("python_path", ()))
    elif not names:
        wanted = [name for name in wanted if name.partition(":")[0] in project.modules]
    return checkers_named(wanted, str(path))


def _checker_returning(result: CheckResult) -> Checker:
    """Return a stand-in for a checker that is not imported.  It always gives the stored `result`."""
    return Checker(
        result.checker, lambda evidence, options: result, options=_AnyOptions, traits=result.traits or Traits()
    )


def expected(history: History) -> Expect:
    """Return the verdict that the campaign of a history expects."""
    return msgspec.convert(history.header.plan.get("expect", {}), Expect)


def judge_all(store: Path, names: Sequence[str], *, jobs: int, imports: Imports = "project") -> Iterator[Judged]:
    """Check every run below `store` in `jobs` processes.  Raises BadInput if there is no run.

    `names` and `imports` are as for `judge`.  The shrunk copy that a failed run has in its directory is skipped.
    """
    paths = [path for path in sorted(store.rglob(HISTORY)) if path.parent.name != SMALLEST]
    require(bool(paths), str(store), "", f"is no run's directory, and has none with {HISTORY} below it")
    if not has_posix():  # the worker pool needs POSIX signals
        judged = (_judge_run(path, names, imports) for path in paths)
        yield from progress(judged, total=len(paths), what="check")
        return
    with worker_pool(jobs) as pool:
        results = pool.map(_judge_run, paths, repeat(tuple(names)), repeat(imports), chunksize=4)
        yield from progress(results, total=len(paths), what="check")


def _judge_run(path: Path, names: Sequence[str], imports: Imports) -> Judged:
    """Check one run.  Bad input becomes part of the result, so that one broken run does not stop the others."""
    try:
        history, verdict = judge(path, names, imports=imports)
        verdict_file = path.with_name(VERDICT)
        before = None
        if verdict_file.is_file() and not names:
            before = read_verdict_file(verdict_file).validity
    except BadInput as error:
        return Judged(path.parent, error=str(error))
    # The campaign's expected verdict is about all its checkers together.  A selection of checkers must simply pass.
    as_expected = verdict.validity == "valid" if names else meets(expected(history), verdict)
    return Judged(path.parent, verdict.validity, as_expected, failing_anomalies(verdict), before)
