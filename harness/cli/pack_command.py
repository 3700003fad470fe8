"""The command `pack`: writes a failure into a folder for a maintainer, and lists what the folder has."""

from __future__ import annotations

from pathlib import Path

from harness.cli.commands import run_to_explain
from harness.cli.one_run import is_of_probe
from harness.explain import probes
from harness.pack.folder import write_folder
from harness.plan.stored_plan import read_plan
from harness.run.packed import README
from harness.run.store import PLAN, find, safe_name
from harness.shrink.smallest import SMALLEST, knhk
from harness.support.errors import EXIT_UNKNOWN, EXIT_VALID
from harness.support.output import say


def pack(path: Path, folder: Path | None) -> int:
    """Return 2 if the folder is written, but a replay of it has not shown the failure."""
    run = find(run_to_explain(path), PLAN).parent
    if is_of_probe(run):
        say(probes.NOTE)
    if folder is None:
        plan = read_plan(run / PLAN)
        folder = Path(f"bug-{safe_name(plan.campaign)}-{plan.seed}")
    contents = write_folder(run, folder)

    say(f"packed {contents.anomalies[0]} of {contents.subject.name} into {folder}:")
    for file in sorted(folder.rglob("*"), key=lambda file: (len(file.parts) > len(folder.parts) + 1, file)):
        if file.is_file():
            say(f"  {_size_of(file):>9}  {file.relative_to(folder)}")
    say("left out: each file that the run does not name, and programs and packages that are installed")
    for omission in contents.omissions():
        say(f"  {omission}")
    for warning in contents.warnings():
        say(f"warning: {warning}")
    packed = contents.packed
    if packed.trace_hash is not None:
        others = f"; with other seeds it came in {packed.failed_tries} of {packed.tries}" if packed.tries else ""
        say(f"a replay of the folder shows the failure{others}", f"trace hash: {packed.trace_hash}")
    if not packed.is_shrunk:
        whole = run.parent if run.name == SMALLEST else run
        say(f"a smaller schedule is easier to read: {knhk('shrink', whole)} --for 5m, and pack again")
    say(f"secrets are found by their names alone, so read the folder before you send it. Begin with {folder / README}")
    say(f"repeat it: {knhk('replay', folder)}")
    return EXIT_UNKNOWN if contents.problem else EXIT_VALID


def _size_of(file: Path) -> str:
    size = file.stat().st_size
    return f"{size / 1e6:.1f} MB" if size >= 1e6 else f"{size / 1e3:.1f} kB"
