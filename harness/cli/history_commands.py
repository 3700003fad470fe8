"""The commands for Jepsen's histories: `check --model` reads them, and `export` writes one."""

from __future__ import annotations

import re
import sys
from argparse import ArgumentParser, ArgumentTypeError, Namespace
from itertools import chain
from pathlib import Path
from typing import Any

import msgspec

from checkers.jepsen import edn
from checkers.jepsen.invariants import INVARIANTS
from checkers.linear.models import MODELS
from checkers.linear.values import decimal
from checkers.transactions.models import DEFAULT, WORKLOADS
from checkers.verdict import Anomaly, CheckResult, Verdict, worst
from harness.api.histories import MEMORY_MB, SECONDS, check, model_named
from harness.support.errors import EXIT_BAD_INPUT, EXIT_INVALID, EXIT_UNKNOWN, EXIT_VALID, BadInput, require
from harness.support.output import record, say
from harness.support.progress import state_of

ANOMALIES_SHOWN = 5
MODEL_OPTIONS = ("initial", "nil_read", "total", "negative_balances", "repeats", "consistency_models")
OPTIONS = (*MODEL_OPTIONS, "independent", "by_time", "seconds", "memory_mb")
_TITLE = b"<title>Checked histories</title>"


def add_options(parser: ArgumentParser) -> None:
    add = parser.add_argument_group("histories of Jepsen").add_argument
    add(
        "--model",
        help=f"{', '.join([*MODELS, *INVARIANTS, *WORKLOADS])}, or module:name",
    )
    add("--consistency-models", metavar="NAMES", help=f"of transactions, with commas between them; default {DEFAULT}")
    add("--initial", type=_initial, metavar="EDN", help="the first value of each register or list; by key: x:0,y:0")
    add("--nil-read", choices=("nil", "any"), help="any: a read of nil matches every state, as in Knossos")
    add("--total", type=_total, help="the total of a bank; default: that of the first read")
    add("--negative-balances", action="store_const", const=True, help="allow negative balances in a bank")
    add("--no-repeats", dest="repeats", action="store_const", const=False, help="no message of a queue comes out twice")
    add("--independent", action="store_const", const=True, help="each value is [key value]")
    add("--by-time", action="store_const", const=True, help="order the events by `time`, and not by their lines")
    add("--seconds", type=_limit, help=f"CPU time for each file, reading included; default {SECONDS:g}")
    add("--memory-mb", type=_limit, help=f"memory for each file, reading included; default {MEMORY_MB}")
    add("--html", type=Path, metavar="FILE", help="write a page with a picture of each contradiction")


def _initial(text: str) -> Any:
    if re.fullmatch(r"\w+[:=][\w-]+(,\s*\w+[:=][\w-]+)*", text):
        text = "{" + re.sub("[:=]", " ", text) + "}"
    try:
        return edn.loads(text)
    except edn.EdnError as error:
        raise ArgumentTypeError(f"is not EDN: {error}") from None


def _total(text: str) -> float:
    try:
        return int(text) if text.lstrip("+-").isdecimal() else decimal(text)
    except ValueError:
        raise ArgumentTypeError("is to be a number") from None


def _limit(text: str) -> float:
    if not float(text) > 0:
        raise ArgumentTypeError("is to be above 0")
    return float(text)


def check_files(paths: list[Path], arguments: Namespace) -> int:
    """Judge each file.  The exit code is that of the worst verdict; 64 if a file cannot be read and none is invalid."""
    options = {name: value for name in OPTIONS if (value := getattr(arguments, name)) is not None}
    model_named(arguments.model, {name: options[name] for name in MODEL_OPTIONS if name in options})
    results: dict[str, CheckResult] = {}
    unreadable = 0
    for path in paths:
        try:
            with state_of(path.name, every_s=5) as progress:
                found = results[str(path)] = check(path, arguments.model, progress=progress, **options)
        except BadInput as error:
            say(str(error), file=sys.stderr)
            record({"file": path, "validity": "unknown", "error": str(error)})
            unreadable += 1
            continue
        say(f"{path}: {found.validity}", *(f"  {line}" for line in _lines(found, verbose=arguments.verbose)))
        if arguments.verbose:
            from harness.explain.render import verdict_lines

            say(*verdict_lines(Verdict(found.validity, [found]))[1:2])
        record({"file": path, **msgspec.structs.asdict(found)})
    validities = [found.validity for found in results.values()]
    if len(paths) > 1:
        counts = [f"{validities.count(name)} {name}" for name in sorted(set(validities))]
        say(", ".join([f"{len(paths)} histories", *counts, *[f"{unreadable} unreadable"] * bool(unreadable)]))
    if arguments.html is not None:
        _write_page(arguments.html, results)
    elif any({"calls", "cycle"} & anomaly.data.keys() for found in results.values() for anomaly in found.anomalies):
        say("for a picture, add --html FILE")
    code = {"valid": EXIT_VALID, "invalid": EXIT_INVALID, "unknown": EXIT_UNKNOWN}[worst(validities)]
    return EXIT_BAD_INPUT if unreadable and code != EXIT_INVALID else code


def _lines(found: CheckResult, *, verbose: bool) -> list[str]:
    """Anomalies and notes about single keys may be many.  The other notes are about the file, and all are shown."""
    of_keys = [remark.note for remark in found.remarks if remark.topic == "one-key"]
    lines = [*map(_words, found.anomalies), *([note] for note in of_keys)]
    if not verbose:
        lines = lines[:ANOMALIES_SHOWN]
    more = sum(found.figures.get("anomalies", {}).values()) + len(of_keys) - len(lines)
    if more and verbose:
        lines.append([f"and {more} more, only counted: the check keeps a few examples of each anomaly"])
    elif more:
        lines.append([f"and {more} more"])
    about_keys = set(of_keys)
    return [*chain(*lines), *(note for note in found.notes if note not in about_keys)]


def _words(anomaly: Anomaly) -> list[str]:
    """Each edge of a cycle gets its own line."""
    cycle = anomaly.data.get("cycle", {})
    edges = [f"  {edge['kind']:<9}{edge['sentence']}" for edge in cycle.get("edges", ())]
    return [f"{anomaly.name}: {cycle.get('claim', anomaly.message)}", *edges]


def _write_page(path: Path, results: dict[str, CheckResult]) -> None:
    from harness.report.intervals import history_page

    try:
        if path.is_file():
            with path.open("rb") as stream:
                head = stream.read(2000)
            require(not head or _TITLE in head, str(path), "", "exists, and is no page of this command")
        path.write_text(history_page(results), encoding="utf-8")
    except OSError as error:
        raise BadInput(str(path), "", f"cannot be written: {error.strerror}") from None
    say(f"page: {path}")


def export(run: Path, object: str | None) -> int:
    """Print the history of a stored run as EDN."""
    from checkers.evidence.evidence import Evidence
    from checkers.jepsen.export import edn_lines, needs_keys
    from harness.run.records.store import HISTORY, find
    from harness.search.recheck import stored_history

    evidence = Evidence(stored_history(find(run, HISTORY)))
    names = [entry.name for entry in evidence.header.objects]
    require(object in (None, *names), "--object", "", f'no object "{object}"; one of {", ".join(names)}')
    if object is None and needs_keys(evidence):
        shown = ", ".join(names[:ANOMALIES_SHOWN]) + (", ..." if len(names) > ANOMALIES_SHOWN else "")
        needed = f"Jepsen's checkers take one object, so they need --object NAME ({shown})"
        say(f"note: each value is [object value]. {needed}", file=sys.stderr)
    sys.stdout.buffer.writelines(f"{line}\n".encode() for line in edn_lines(evidence, object))
    return EXIT_VALID
