"""The command `join`: one result, one report and one JUnit file for the stores of several CI jobs."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

import msgspec

from checkers.words import counted
from harness.cli.commands import report
from harness.cli.junit_option import write_junit
from harness.nightly.joined_night import joined_night
from harness.nightly.night_words import NIGHT_WORDS, night_lines
from harness.nightly.record import Night
from harness.nightly.stored_nights import add_night, new_store, read_nights
from harness.outcome.conclusion import conclude
from harness.outcome.words import accepted_lines, claim_lines, reason_lines, result_line
from harness.report.join import JOINED, Stores, copy_stores, empty_joined_store, find_stores, joined_record, moved_into
from harness.report.stored import run_directories
from harness.search.distributed.search_record import SearchRecord, write_record
from harness.search.failures.stored_failures import is_open_failure
from harness.search.summary.ending import omissions_of
from harness.shrink.smallest import rank_for_explaining, stored_lines
from harness.support.errors import BadInput, require
from harness.support.output import record, say


def join(paths: Sequence[Path], *, store: Path, junit: Path | None = None, verbose: bool = False) -> int:
    """Join the stores at or below `paths`, and return the exit code of their conclusion.

    Sweeps are copied into `store`/joined.  Nightly runs become one new nightly run in `store`/nights.
    """
    stores = find_stores(paths, but=store / JOINED)
    named = " and ".join(map(str, paths))
    require(bool(stores.folders or stores.problems), named, "", "has no store of a sweep or a nightly run")
    is_nightly = any(found.record.night is not None for found in stores.searches)
    into = new_store(store / "nights") if is_nightly else store / JOINED
    joined = joined_record(stores, into)
    try:
        if not is_nightly:
            empty_joined_store(into)
        write_record(into, msgspec.structs.replace(joined, has_ended=False))
        copy_stores(stores.folders, into)
        write_record(into, joined)
    except OSError as error:
        raise BadInput(str(error.filename or into), "", f"cannot be joined: {error.strerror or error}") from None
    say(f"joined: {counted(len(stores.searches), 'job')} in {counted(len(stores.folders), 'store')}")
    if is_nightly:
        _add_night(stores, joined, into, verbose=verbose)
    else:
        _say_sweeps(joined, into, verbose=verbose)
    conclusion = conclude(joined.ledger)
    figures = {"result": conclusion.result, "reasons": conclusion.reasons, "claims": conclusion.claims}
    record({**figures, "seeds": joined.ledger.runs, "coverage": joined.coverage, "store": into})
    subject = " and ".join(sorted(joined.coverage.subjects)) or joined.subject
    try:
        write_junit(junit, joined.ledger, subject=subject, seconds=joined.seconds)
    finally:  # neither file must be lost because the other cannot be written
        report(into)
    return conclusion.exit_code


def _say_sweeps(joined: SearchRecord, store: Path, *, verbose: bool) -> None:
    ledger, conclusion = joined.ledger, conclude(joined.ledger)
    omissions = omissions_of(ledger)
    joined.coverage.store(store, omissions)
    say(result_line(ledger, conclusion), *reason_lines(conclusion))
    for reason in conclusion.reasons:
        if reason.topic in ("runs", "check", "store", "interrupt"):  # a sweep has other lines for these
            say(reason.words)
    for line in (
        *accepted_lines(ledger),
        *claim_lines(conclusion.claims),
        *joined.coverage.lines(omissions, verbose=verbose),
    ):
        say(line)
    if failures := [run for run in run_directories(store) if is_open_failure(run)]:
        say("", *stored_lines(min(failures, key=rank_for_explaining)))


def _add_night(stores: Stores, joined: SearchRecord, store: Path, *, verbose: bool) -> None:
    records = [moved_into(store, found.record) for found in stores.searches if found.record.night is not None]
    shards = [(of_shard.shard, msgspec.convert(of_shard.night, Night)) for of_shard in records]
    night = joined_night(shards, joined.ledger, joined.coverage, name=store.name)
    earlier = [other for other in read_nights(store.parent) if other.is_about(night.subject, night.subject_file)]
    night = add_night(night, joined.ledger, store.parent, earlier)
    say(*night_lines(night, store, verbose=verbose), f"the nightly run is {NIGHT_WORDS[night.result]}")
