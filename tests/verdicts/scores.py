"""Sweeps one cell, and compares the result with the right one."""

from __future__ import annotations

import re
import tempfile
import time
import tomllib
from fnmatch import fnmatchcase
from pathlib import Path
from typing import NamedTuple

from verdicts.cell import SYSTEMS, Cell
from verdicts.expectations import expectation_of
from verdicts.project import write_project
from verdicts.sweep import Sweep, accept_first_failure, sweep
from verdicts.variations import VARIATIONS

KNOWN = Path(__file__).with_name("known.toml")
RUNS_OF_CORRECT, RUNS_OF_BROKEN = 20, 60
"""A broken cell can have more, because its sweep ends at the first failure."""
RUNS_FOR_EACH_CAMPAIGN, RUNS_FOR_LARGE_CAMPAIGNS = 300, 1500
ADVICE_ROUNDS = 3
RAISED = {"start_s": 30.0, "deadline_s": 10.0, "round_s": 0.5, "timeout_s": 1.0}
"""The keys that advice may ask to raise without naming a value, and their defaults.  Following it doubles them."""


class Score(NamedTuple):
    """`wrong` is "green", "red" or "unknown" if the cell has this result and must not, and otherwise empty."""

    cell: str
    subject: str
    promise: str
    colour: str
    wrong: str
    detail: str
    advised: dict[str, str]
    campaigns: list[str]
    began: int
    struck: int
    seconds: float
    output: str


def score(cell: Cell, patience: int = 1) -> Score:
    """`patience` multiplies the number of runs."""
    begun = time.monotonic()
    subject, promise = expectation_of(cell)
    runs = patience * runs_for(cell, subject)
    advised: dict[str, str] = {}
    result = _sweep_cell(cell, advised, runs)
    for _ in range(ADVICE_ROUNDS):
        if subject == "broken" or result.colour != "unknown":
            break
        changes = advice_in(result.output, advised)
        if not changes:
            break
        advised |= changes
        result = _sweep_cell(cell, advised, runs)
    wrong, detail = judge(subject, result)
    seconds = round(time.monotonic() - begun, 1)
    evidence = result.campaigns, result.began, result.struck
    return Score(cell.name, subject, promise, result.colour, wrong, detail, advised, *evidence, seconds, result.output)


def runs_for(cell: Cell, subject: str) -> int:
    variation = VARIATIONS[cell.variation]
    needs_a_minute = cell.defect is not None and cell.defect.onset == "minute"
    is_alone = not SYSTEMS[cell.system].has_peers  # the other long campaigns need several nodes
    if variation.with_large or (needs_a_minute and is_alone):
        return RUNS_FOR_LARGE_CAMPAIGNS
    if variation.needs_each_campaign or needs_a_minute:
        return RUNS_FOR_EACH_CAMPAIGN
    return RUNS_OF_BROKEN if subject == "broken" else RUNS_OF_CORRECT


def _sweep_cell(cell: Cell, advised: dict[str, str], runs: int) -> Sweep:
    """A sweep that only asks for more runs gets them once."""
    with tempfile.TemporaryDirectory(prefix="verdicts-") as folder:
        if (earlier_options := VARIATIONS[cell.variation].accepted) is not None:
            write_project(cell, Path(folder), advised, earlier_options)
            accept_first_failure(Path(folder), runs)
        write_project(cell, Path(folder), advised)
        result = sweep(Path(folder), runs)
        return sweep(Path(folder), 3 * runs) if result.only_lacks_runs else result


def advice_in(output: str, advised: dict[str, str]) -> dict[str, str]:
    """Return the keys of the subject's file that the output asks to change, with their new values."""
    changes = {}
    for key, default in RAISED.items():
        if re.search(rf"\b(raise|longer|higher|larger) `?{key}\b|after \S+ s \({key}\)", output, re.IGNORECASE):
            changes[key] = str(2 * float(advised.get(key, default)))
    for key, value in re.findall(rf"\b({'|'.join(RAISED)}|is_asyncio) = (\d+(?:\.\d+)?|true)", output):
        if advised.get(key) != value:
            changes[key] = value
    return changes


def judge(subject: str, result: Sweep) -> tuple[str, str]:
    """Return `Score.wrong`, and what the sweep has said or missed."""
    first_reason = next(iter(result.reasons or result.output.splitlines()), "")
    if result.colour not in ("green", "red", "unknown"):
        return "unknown", f"the sweep has ended with {result.colour}"
    if subject == "correct":
        return ("" if result.colour == "green" else result.colour), first_reason
    runs = len(result.campaigns)
    if result.colour == "green" or result.only_lacks_runs:
        return "green", f"in {runs} runs, the defect began in {result.began} and struck in {result.struck}"
    has_struck = result.struck_in_failed > 0 if result.failed else result.struck > 0
    if not has_struck:
        return result.colour, f"the defect has not caused this: {first_reason}"
    return "", first_reason


def known_reason(cell_name: str, wrong: str, file: Path = KNOWN) -> str:
    """Return why this wrong result is known, or ""."""
    for known in tomllib.loads(file.read_text()).get("known", []):
        if known["wrong"] == wrong and any(fnmatchcase(cell_name, pattern) for pattern in known["cells"]):
            return str(known["reason"])
    return ""
