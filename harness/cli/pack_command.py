"""The command `pack`: writes a failure into a folder for a maintainer, and lists what the folder has."""

from __future__ import annotations

import os
import shlex
from collections.abc import Iterator, Sequence
from itertools import groupby
from pathlib import Path

from harness.cli.commands import run_to_explain
from harness.cli.one_run import is_of_probe
from harness.explain import probes
from harness.pack.contents import Contents
from harness.pack.decisions import Decisions, Undecided
from harness.pack.folder import write_folder
from harness.pack.secret_search import ALLOWLIST_COMMENT, Suspect
from harness.plan.stored_plan import read_plan
from harness.run.records.packed import README, SUBJECT
from harness.run.records.store import PLAN, find, safe_name
from harness.shrink.smallest import SMALLEST, knhk
from harness.support.errors import EXIT_INVALID, EXIT_UNKNOWN, EXIT_VALID
from harness.support.output import say

WITHHELD_LISTED = 20
SUSPECTS_OF_A_FILE = 20


def pack(
    path: Path, folder: Path | None, included: Sequence[Path], allowed: Sequence[str], redacted: Sequence[str]
) -> int:
    """Return 1 if a possible secret is undecided, and 2 if the folder's replay does not show the failure."""
    run = find(run_to_explain(path), PLAN).parent
    if is_of_probe(run):
        say(probes.NOTE)
    if folder is None:
        plan = read_plan(run / PLAN)
        folder = Path(f"bug-{safe_name(plan.campaign)}-{plan.seed}")
    try:
        contents = write_folder(run, folder, included, Decisions(allowed, redacted))
    except Undecided as undecided:
        say(*_about_suspects(undecided.suspects))
        return EXIT_INVALID

    say(f"packed {contents.anomalies[0]} of {contents.subject.name} into {folder}:")
    for file in sorted(folder.rglob("*"), key=lambda file: (len(file.parts) > len(folder.parts) + 1, file)):
        if file.is_file():
            say(f"  {_size_of(file):>9}  {file.relative_to(folder)}")
    say("left out: each file that the run does not name, and programs and packages that are installed")
    for omission in contents.omissions():
        say(f"  {omission}")
    for warning in contents.warnings():
        say(f"warning: {warning}")
    options = [*_options("--include", included), *_options("--allow", allowed), *_options("--redact", redacted)]
    for line in _about_withheld(contents, shlex.join([str(folder), *options]), run):
        say(line)
    packed = contents.packed
    if packed.trace_hash is not None:
        others = f"; with other seeds it came in {packed.failed_tries} of {packed.tries}" if packed.tries else ""
        say(f"a replay of the folder shows the failure{others}", f"trace hash: {packed.trace_hash}")
    if not packed.is_shrunk:
        whole = run.parent if run.name == SMALLEST else run
        say(f"a smaller schedule is easier to read: {knhk('shrink', whole)} --for 5m, and pack again")
    say(f"no search finds each secret, so read the folder before you send it. Begin with {folder / README}")
    say(f"repeat it: {knhk('replay', folder)}")
    return EXIT_UNKNOWN if contents.problem else EXIT_VALID


def _about_withheld(contents: Contents, arguments: str, run: Path) -> Iterator[str]:
    """Say which ignored files stay behind.  Unless a replay has done without them, say how to pack them."""
    withheld = sorted(contents.withheld, key=lambda path: (not contents.withheld[path].is_named, path))
    if withheld:
        yield "not packed, although the run names them or their directory:"
    for path in withheld[:WITHHELD_LISTED]:
        yield f"  {os.path.relpath(path)}: {contents.withheld[path].reason}"
    if more := withheld[WITHHELD_LISTED:]:
        yield f"  and {len(more)} more"
    if contents.packed.trace_hash is not None:
        return
    again = f"{knhk('pack', run)} {arguments}"
    if withheld:
        yield "the replay may need some of these. If its reader may see them, remove the folder, and name them:"
        # The command offers no file that merely lies in a directory of the run: a pasted line would send it away.
        named = [Path(os.path.relpath(path)) for path in withheld if contents.withheld[path].is_named]
        yield f"  {again} {shlex.join(_options('--include', named or [Path('PATH')]))}"
    if masked := [Path(os.path.relpath(path)) for path in contents.masked]:
        yield "the replay may need the values of variables. To replace only their secrets, remove the folder, and run:"
        yield f"  {again} {shlex.join(_options('--include', masked))}"


def _options(option: str, values: Sequence[Path | str]) -> list[str]:
    return [word for value in values for word in (option, str(value))]


def _about_suspects(suspects: Sequence[Suspect]) -> Iterator[str]:
    yield "no folder was written, because these places may have secrets:"
    for file, group in groupby(suspects, key=lambda suspect: suspect.file):
        own = list(group)
        yield from (f"  {suspect.place}: {suspect.reason}" for suspect in own[:SUSPECTS_OF_A_FILE])
        if more := own[SUSPECTS_OF_A_FILE:]:
            yield f"  {file}: {len(more)} more"
    place = shlex.quote(suspects[0].place)
    yield f"{SUBJECT}/ stands for your project. Pack again with one of these for each place, or for its whole file:"
    yield f"  --redact {place}  replaces the value with a placeholder"
    yield f"  --allow {place}   packs the value as it is, as does the comment `{ALLOWLIST_COMMENT}` in its line"


def _size_of(file: Path) -> str:
    size = file.stat().st_size
    return f"{size / 1e6:.1f} MB" if size >= 1e6 else f"{size / 1e3:.1f} kB"
