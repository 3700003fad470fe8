"""Adds up the tries of each commit.  A miss counts as an endless time, so that a median hides none."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping, Sequence
from math import inf
from statistics import median, median_low

from .sweep import Try

Times = dict[str, list[float]]
"""For each bug, the seconds of its tries."""


def times_of(tries: Sequence[Try], limit_s: float) -> Times:
    times: Times = defaultdict(list)
    for result in tries:
        times[result.bug].append(result.seconds if result.found_within(limit_s) else inf)
    return dict(times)


def found(times: Times) -> set[str]:
    """Return the bugs that at least half of their tries have found."""
    return {bug for bug, seconds in times.items() if median_low(seconds) < inf}


def by_subject(times: Times) -> dict[str, Times]:
    subjects: dict[str, Times] = defaultdict(dict)
    for bug, seconds in times.items():
        subjects[bug.partition("/")[0]][bug] = seconds
    return dict(subjects)


def worse_subjects(before: Times, after: Times) -> list[str]:
    later = by_subject(after)
    return [subject for subject, times in by_subject(before).items() if len(found(later[subject])) < len(found(times))]


def bug_rows(commits: Mapping[str, Times]) -> list[list[str]]:
    bugs = next(iter(commits.values()))
    return [[bug, *(" ".join(map(_in_words, times[bug])) for times in commits.values())] for bug in bugs]


def subject_rows(commits: Mapping[str, Times]) -> list[list[str]]:
    columns = [by_subject(times) for times in commits.values()]
    return [[subject, *(_score(column[subject]) for column in columns)] for subject in columns[0]]


def _score(times: Times) -> str:
    tries = [seconds for of_bug in times.values() for seconds in of_bug]
    finds = sum(seconds < inf for seconds in tries)
    return f"{len(found(times))} of {len(times)} bugs, {finds} of {len(tries)} tries, median {_in_words(median(tries))}"


def _in_words(seconds: float) -> str:
    return "missed" if seconds == inf else f"{seconds:.1f}"
