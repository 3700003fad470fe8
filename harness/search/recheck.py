"""Judges stored histories with the current checkers: one, or all of a store on all processors."""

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


class _AnyOptions(Options, frozen=True, forbid_unknown_fields=False):
    pass


class Judged(NamedTuple):
    """A stored run and its new verdict.  `error` says why the run could not be judged.

    `before` is the validity that was stored with the run, or None if it cannot be compared.
    """

    run: Path
    validity: Validity = "unknown"
    as_expected: bool = False
    anomalies: Sequence[str] = ()
    before: Validity | None = None
    error: str = ""

    def line(self) -> str:
        """Return one line with the run and its new verdict, and with the stored validity if it differs."""
        was = f" (was {self.before})" if self.before not in (None, self.validity) else ""
        expected = ", as expected" if self.as_expected else ""
        return f"{self.run}: {self.error or self.validity}{expected}{was} {', '.join(self.anomalies)}".rstrip()


def stored_history(path: Path) -> History:
    """Read a history.  Raises BadInput."""
    try:
        require_memory_for(path)
        return read_history(path)
    except HistoryError as error:
        raise BadInput("", "", str(error)) from None
    except OSError as error:
        raise BadInput(str(path), "", f"cannot be read: {error.strerror}") from None
    except MemoryError:
        pass  # the end of this block frees the events
    raise BadInput(str(path), "", NO_MEMORY)


def judge(path: Path, names: Sequence[str] = (), *, imports: Imports = "none") -> tuple[History, Verdict]:
    """Read a history and judge it with the checkers in `names`, or else with those of its run.  Raises BadInput.

    `imports` says which of the users' checkers that the run names may be imported.  With "none", their stored results
    stand.  A checker in `names` is always imported.
    """
    history = stored_history(path)
    problem = contradiction(history.header)
    if problem is not None:
        raise BadInput(str(path), "header", problem)
    with suppress(BadInput):  # earlier releases stored a failure of the harness only in the verdict
        stored = read_verdict(path.parent)
        topics = {remark.topic for found in stored.results if found.checker == "run" for remark in found.remarks}
        if path.name == HISTORY and "harness-failed" in topics:
            return history, stored
    try:
        return history, check(history, names=list(names) or None, custom=_custom(history, path, names, imports))
    except ValueError as error:
        raise BadInput(str(path), "header", str(error)) from None


def _custom(history: History, path: Path, names: Sequence[str], imports: Imports) -> dict[str, Checker]:
    header = history.header
    wanted = list(filter(is_reference, names or [entry.name for entry in header.checks]))
    if not wanted:
        return {}
    if imports == "none" and not names:
        results = read_verdict(path.parent).results if path.with_name(VERDICT).is_file() else []
        return {found.checker: _stored(found) for found in results if found.checker in wanted}
    project = find_project()
    folders = [*project.folders, *([project.subject.parent] if project.subject else [])]
    search_in(folder.resolve() for folder in folders)
    if imports == "all":  # only here does the run choose a directory
        search_in(header.plan.get("python_path", ()))
    elif not names:
        wanted = [name for name in wanted if name.partition(":")[0] in project.modules]
    return checkers_named(wanted, str(path))


def _stored(result: CheckResult) -> Checker:
    return Checker(
        result.checker, lambda evidence, options: result, options=_AnyOptions, traits=result.traits or Traits()
    )


def expected(history: History) -> Expect:
    """The verdict that the campaign of a history expects."""
    return msgspec.convert(history.header.plan.get("expect", {}), Expect)


def judge_all(store: Path, names: Sequence[str], *, jobs: int, imports: Imports = "project") -> Iterator[Judged]:
    """Judge every run below `store` in `jobs` processes, but not the runs of smallest schedules.

    `names` are the checkers.  Without names, each run has its own.  Raises BadInput if there is no run.
    """
    paths = [path for path in sorted(store.rglob(HISTORY)) if path.parent.name != SMALLEST]
    require(bool(paths), str(store), "", f"is no run's directory, and has none with {HISTORY} below it")
    if not has_posix():  # our pool needs signals
        judged = (_judge_one(path, names, imports) for path in paths)
        yield from progress(judged, total=len(paths), what="check")
        return
    with worker_pool(jobs) as pool:
        results = pool.map(_judge_one, paths, repeat(tuple(names)), repeat(imports), chunksize=4)
        yield from progress(results, total=len(paths), what="check")


def _judge_one(path: Path, names: Sequence[str], imports: Imports) -> Judged:
    try:
        history, verdict = judge(path, names, imports=imports)
        stored = path.with_name(VERDICT)
        before = None
        if stored.is_file() and not names:
            before = read_verdict_file(stored).validity
    except BadInput as error:
        return Judged(path.parent, error=str(error))
    # The expected verdict is that of all checkers together.
    as_expected = verdict.validity == "valid" if names else meets(expected(history), verdict)
    return Judged(path.parent, verdict.validity, as_expected, failing_anomalies(verdict), before)
