"""Fetches the programs of servers.toml, runs their campaigns, and compares each verdict with the expected one."""

import argparse
import json
import os
import shutil
import subprocess
import sys
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from subprocess import SubprocessError
from time import monotonic
from typing import NamedTuple

import fetch
import images
import msgspec

import knhk
from harness.backends.containers.runner.engines import why_no_runner
from harness.backends.lookups import search_path
from harness.fit.fit import RunTarget
from harness.fit.runnable.obstacles import fault_support
from harness.subjects.subject import read_subject

HERE = Path(__file__).resolve().parent
HOLDS, FAILED, SKIPPED = "as expected", "FAILED", "skipped"


class Run(msgspec.Struct, forbid_unknown_fields=True):
    campaign: str
    subject: str = "subject.toml"
    backend: str | None = None
    finds: str = ""
    seeds: int = 1
    build: str = ""
    needs: str = ""
    environment: dict[str, str] = {}


class Seen(NamedTuple):
    validity: str
    anomalies: set[str]
    wall_s: float
    path: Path


class Example(msgspec.Struct, forbid_unknown_fields=True):
    runs: list[Run]
    script: str = ""
    debian: dict[str, str] = {}
    go: dict[str, str] = {}
    maven: bool = False
    npm: bool = False
    pypi: list[str] = []
    pypi_no_deps: list[str] = []
    images: list[str] = []
    python: tuple[int, int] = (3, 11)


EXAMPLES = msgspec.toml.decode((HERE / "servers.toml").read_bytes(), type=dict[str, Example])


def install(name: str) -> None:
    example = EXAMPLES[name]
    if sys.version_info < example.python:
        raise fetch.Unavailable("needs Python {}.{}, and this is {}.{}".format(*example.python, *sys.version_info))
    for source, programs in ((fetch.from_debian, example.debian), (fetch.from_go, example.go)):
        for program, package in programs.items():
            if not shutil.which(program, path=search_path()):
                print(f"fetching {package}", flush=True)
                source(program, package)
    if example.maven:
        fetch.from_maven(HERE / name)
    if example.npm:
        fetch.from_npm(HERE / name)
    for requirement in example.pypi:
        fetch.from_pypi(requirement)
    for requirement in example.pypi_no_deps:
        fetch.from_pypi(requirement, "--no-deps")
    if example.images:
        fetch.compose()
    for image in example.images:
        images.build(image)


def campaign_of(name: str, run: Run) -> str:
    """A file lies in the example's folder.  Any other campaign is a bundled one."""
    return str(HERE / name / run.campaign) if run.campaign.endswith(".toml") else run.campaign


def run_here(name: str, run: Run, seed: int) -> Seen:
    subject = HERE / name / run.subject
    if run.needs and (reason := fault_support(RunTarget("local", read_subject(subject)))[run.needs]):
        raise fetch.Unavailable(reason)
    if run.build:
        fetch.build_image(HERE / name / run.build, search_path())
    result = knhk.run(campaign_of(name, run), subject=subject, seed=seed, backend=run.backend)
    found = {anomaly.name for check in result.verdict.results for anomaly in check.anomalies}
    return Seen(result.verdict.validity, found, result.wall_s, result.path)


def run_as_command(name: str, run: Run, seed: int) -> Seen:
    """Run a compose project.  Only the command starts a runner without root, and reads the variables anew each time."""
    if os.geteuid() and (problem := why_no_runner()):
        raise fetch.Unavailable(problem)
    command = [sys.executable, "-m", "harness", "run", campaign_of(name, run), "--json"]
    command += ["--subject", str(HERE / name / run.subject), "--seed", str(seed)]
    begun = monotonic()
    done = subprocess.run(command, env=os.environ | run.environment, capture_output=True, text=True)
    if not done.stdout:
        raise SubprocessError(done.stderr.strip())
    record = json.loads(done.stdout.splitlines()[0])
    for note in record["fitted"]:
        if run.needs and f"instead of a {run.needs}" in note:
            raise fetch.Unavailable(note)
    found = {anomaly.partition("/")[2] for anomaly in record["anomalies"]}
    return Seen(record["validity"], found, monotonic() - begun, record["run"])


def judge(name: str, run: Run, seed: int) -> tuple[str, str]:
    carry_out = run_as_command if EXAMPLES[name].images else run_here
    try:
        validity, found, wall_s, path = carry_out(name, run, seed)
    except (knhk.Unsupported, fetch.Unavailable) as error:
        return SKIPPED, str(error)
    except (knhk.BadInput, SubprocessError) as error:
        return FAILED, "\n".join([str(error), *getattr(error, "__notes__", [])])
    seen = f"{', '.join([validity, *sorted(found)])} in {wall_s:.0f} s; knhk show {path}"
    if (validity == "invalid" and run.finds in found) if run.finds else validity == "valid":
        return HOLDS, seen
    return FAILED, f"expected {run.finds or 'valid'}, but {seen}"


def run_script(name: str, script: str) -> tuple[str, str]:
    """The script prints its own results."""
    exit_code = subprocess.run([sys.executable, HERE / name / script]).returncode
    if exit_code:
        return FAILED, f"{name}/{script} ended with exit code {exit_code}"
    return HOLDS, f"{name}/{script}"


def outcomes(name: str, arguments: argparse.Namespace) -> Iterator[tuple[str, str]]:
    try:
        install(name)
    except (fetch.Unavailable, SubprocessError) as error:
        yield SKIPPED if isinstance(error, fetch.Unavailable) else FAILED, f"{name}: {error}"
        return
    if EXAMPLES[name].script and arguments.runs is None:
        yield run_script(name, EXAMPLES[name].script)
    for run in EXAMPLES[name].runs[: arguments.runs]:
        for first in arguments.seed or [1]:
            for seed in range(first, first + (run.seeds if run.finds else 1)):
                outcome, seen = judge(name, run, seed)
                if outcome != FAILED:
                    break
            variables = "".join(f"{variable}={value} " for variable, value in run.environment.items())
            yield outcome, f"{variables}{name}/{run.subject} {run.campaign} seed {seed}: {seen}"


def main(words: list[str]) -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", help=f"some of {', '.join(EXAMPLES)}; default: all")
    parser.add_argument("--seed", type=int, action="append", help="may be repeated; default 1")
    parser.add_argument("--first", dest="runs", action="store_const", const=1, help="only each example's first run")
    parser.add_argument("--fetch", dest="runs", action="store_const", const=0, help="fetch, and run nothing")
    parser.add_argument("--no-skips", action="store_true", help="exit with 1 if this machine cannot do a run")
    arguments = parser.parse_args(words)
    if unknown := [name for name in arguments.names if name not in EXAMPLES]:
        parser.error(f"there is no example {unknown[0]}; one of {', '.join(EXAMPLES)}")
    counts: Counter[str] = Counter()
    for name in arguments.names or EXAMPLES:
        for outcome, line in outcomes(name, arguments):
            counts[outcome] += 1
            print(f"{outcome:12}{line}", flush=True)
    if arguments.runs == 0 and not counts:
        print(f"fetched: {', '.join(arguments.names or EXAMPLES)}")
        return 0
    print(f"{counts[HOLDS]} as expected, {counts[FAILED]} failed, {counts[SKIPPED]} skipped")
    return 1 if counts[FAILED] or (counts[SKIPPED] and arguments.no_skips) else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
