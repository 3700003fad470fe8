"""Runs tests of CPython and Go on Linux and in a simulated server, and compares their outcomes: `make suites`.

It fails if a test differs that differences.toml does not list.  A test that fails on Linux too proves nothing, and is
only named.  So is a listed test that does not differ, because the list serves several versions of both toolchains.
"""

from __future__ import annotations

import argparse
import json
import os
import subprocess
import sys
import tempfile
import tomllib
from collections.abc import Callable
from fnmatch import fnmatchcase
from pathlib import Path
from typing import NamedTuple

from choice import DRIVER, SUITES, Missing, Suite, find

import knhk

DIFFERENCES = Path(__file__).with_name("differences.toml")
ADAPTER = Path(__file__).with_name("adapter.py")
IN_OWN_NETWORK = "KNHK_SUITES_IN_OWN_NETWORK"
LINES_SHOWN = 25
CAMPAIGN = """
name = "suites"
shows = "The tests have run."
cluster = { nodes = 1 }
load = { duration_s = 0.1 }
workloads = [{ type = "echo" }]
"""


class Result(NamedTuple):
    outcome: str
    output: str = ""


Results = dict[str, Result]
Runner = Callable[[list[str], Path], str]
"""Runs a command in a directory.  If the command has not come to its end, the result says why."""


def on_linux(command: list[str], directory: Path) -> str:
    done = subprocess.run(command, cwd=directory, stdin=subprocess.DEVNULL, check=False)
    return f"exit code {done.returncode}"


def in_virtual_time(command: list[str], directory: Path) -> str:
    keys = {"name": "suite", "types": ["echo"], "adapter": str(ADAPTER), "start_s": 3600, "options.command": command}
    subject, campaign = directory / "subject.toml", directory / "campaign.toml"
    subject.write_text("".join(f"{key} = {json.dumps(value)}\n" for key, value in keys.items()))
    campaign.write_text(CAMPAIGN)
    try:
        run = knhk.run(campaign, seed=0, backend="sim", subject=subject, store=directory / "store")
    except knhk.BadInput as error:
        return str(error)
    anomalies = [anomaly.message for result in run.verdict.results for anomaly in result.anomalies]
    return "\n".join(anomalies or [note for result in run.verdict.results for note in result.notes])


def results_of(suite: Suite, runner: Runner, directory: Path) -> Results:
    """If a test ends the whole run, a new run takes the rest."""
    results: Results = {}
    job, lines = directory / "job.json", directory / "results.jsonl"
    while rest := [test for test in suite.tests if test not in results]:
        lines.write_text("")
        job.write_text(json.dumps(suite.job | {"tests": rest, "results": str(lines)}))
        why_ended = runner([suite.python, "-I", str(DRIVER), "run", str(job)], directory)
        rows = [json.loads(line) for line in lines.read_text().splitlines()]
        if not rows:
            raise Missing(f"no test has begun: {why_ended}")
        for test, outcome, output in rows:
            results[test] = Result(outcome, output) if outcome else Result("ends the run", why_ended)
    return results


def read_reasons(file: Path) -> dict[str, str]:
    """Return the reason for each pattern of names."""
    rows = tomllib.loads(file.read_text())["difference"]
    return {pattern: " ".join(row["why"].split()) for row in rows for pattern in row["tests"]}


def report(real: Results, simulated: Results, reasons: dict[str, str]) -> bool:
    """Print what differs.  Return whether all of it is listed."""
    equal = unlisted = 0
    for test, (expected, _) in real.items():
        outcome, output = simulated[test]
        reason = next((reason for pattern, reason in reasons.items() if fnmatchcase(test, pattern)), None)
        if expected not in ("passes", "is skipped"):
            print(f"  no evidence: {test} {expected} on Linux")
        elif outcome == expected:
            equal += outcome == "passes"
            if test in reasons:
                print(f"  listed, but equal: {test}")
        elif reason:
            print(f"  listed: {test} {outcome}. {reason}")
        else:
            unlisted += 1
            print(f"  NOT LISTED: {test} {expected} on Linux, and {outcome} in virtual time")
            for line in output.splitlines()[-LINES_SHOWN:]:
                print(f"    | {line}")
    passing = sum(result.outcome == "passes" for result in real.values())
    print(f"  {equal} of the {passing} tests that pass on Linux pass in virtual time; {unlisted} differ unlisted")
    return equal > 0 and not unlisted


def enter_own_network() -> None:
    """Start again in a namespace that has only the loopback device."""
    as_user = [] if os.geteuid() == 0 else ["--map-root-user"]
    again = ["sh", "-c", 'ip link set lo up && exec "$@"', "sh", *sys.orig_argv]
    os.execvpe("unshare", ["unshare", "--net", *as_user, *again], os.environ | {IN_OWN_NETWORK: "1"})


def main() -> int:
    parser = argparse.ArgumentParser(prog="make suites", description=__doc__)
    parser.add_argument("suites", nargs="*", metavar="SUITE", help=f"some of {', '.join(SUITES)}; the default is all")
    parser.add_argument("-k", default="", metavar="TEXT", help="only the tests whose names have this text")
    options = parser.parse_args()
    for name in set(options.suites) - set(SUITES):
        parser.error(f"no suite {name}; name some of {', '.join(SUITES)}")
    if IN_OWN_NETWORK not in os.environ:
        enter_own_network()
    reasons, is_green = read_reasons(DIFFERENCES), True
    for name in options.suites or SUITES:
        print(name, flush=True)
        with tempfile.TemporaryDirectory(prefix="knhk-suites-") as temporary:
            directory = Path(temporary)
            try:
                suite = find(name, directory)
                suite = suite._replace(tests=[test for test in suite.tests if options.k in test])
                real = results_of(suite, on_linux, directory)
                is_green &= report(real, results_of(suite, in_virtual_time, directory), reasons)
            except Missing as error:
                print(f"  {error}")
                is_green = False
    return 0 if is_green else 1


if __name__ == "__main__":
    sys.exit(main())
