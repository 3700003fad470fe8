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
from harness.pack.final_scan import PossibleSecret
from harness.pack.folder import write_folder
from harness.plan.stored_plan import read_plan
from harness.run.records.packed import README, SUBJECT
from harness.run.records.store import PLAN, find, safe_name
from harness.shrink.smallest import SMALLEST, knhk
from harness.support.errors import EXIT_UNKNOWN, EXIT_VALID
from harness.support.output import say

WITHHELD_LISTED = 20
DOUBTS_OF_A_FILE, DOUBTS_OF_A_LOG = 20, 3
"""The further ones get only their lines' numbers."""
NUMBERS_LISTED = 30


def pack(path: Path, folder: Path | None, included: Sequence[Path] = ()) -> int:
    """Return 2 if the folder is written, but a replay of it has not shown the failure."""
    run = find(run_to_explain(path), PLAN).parent
    if is_of_probe(run):
        say(probes.NOTE)
    if folder is None:
        plan = read_plan(run / PLAN)
        folder = Path(f"bug-{safe_name(plan.campaign)}-{plan.seed}")
    contents = write_folder(run, folder, included)

    say(f"packed {contents.anomalies[0]} of {contents.subject.name} into {folder}:")
    for file in sorted(folder.rglob("*"), key=lambda file: (len(file.parts) > len(folder.parts) + 1, file)):
        if file.is_file():
            say(f"  {_size_of(file):>9}  {file.relative_to(folder)}")
    say("left out: each file that the run does not name, and programs and packages that are installed")
    for omission in contents.omissions():
        say(f"  {omission}")
    for warning in contents.warnings():
        say(f"warning: {warning}")
    for line in _about_withheld(contents, shlex.join([str(folder), *_options(included)]), run):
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
    if contents.possible_secrets:
        say("these may be secrets, and are still in the folder:", *_doubt_lines(contents.possible_secrets, folder))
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
        yield f"  {again} {shlex.join(_options(named or [Path('PATH')]))}"
    if masked := [Path(os.path.relpath(path)) for path in contents.masked]:
        yield "the replay may need the values of variables. To replace only their secrets, remove the folder, and run:"
        yield f"  {again} {shlex.join(_options(masked))}"


def _options(included: Sequence[Path]) -> list[str]:
    return [word for path in included for word in ("--include", str(path))]


def _doubt_lines(doubts: Sequence[PossibleSecret], folder: Path) -> Iterator[str]:
    for file, group in groupby(doubts, key=lambda doubt: doubt.file):
        own = list(group)
        limit = DOUBTS_OF_A_FILE if file.startswith(f"{SUBJECT}/") else DOUBTS_OF_A_LOG
        yield from (f"  {folder}/{doubt}" for doubt in own[:limit])
        if more := [str(doubt.line) for doubt in own[limit:]]:
            numbers = [*more[:NUMBERS_LISTED], "..."] if len(more) > NUMBERS_LISTED else more
            yield f"  {folder}/{file}: {len(more)} more, in the lines {', '.join(numbers)}"


def _size_of(file: Path) -> str:
    size = file.stat().st_size
    return f"{size / 1e6:.1f} MB" if size >= 1e6 else f"{size / 1e3:.1f} kB"
