"""Writes the README.md of a packed folder: a bug report for a maintainer who does not know the harness.

`folder` calls `readme` when the other files are in place.  Each `_*_section` function yields the Markdown blocks of one
section.  Any text that comes from the run goes through `_escape`, so that it cannot be taken for markup.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterator
from contextlib import suppress
from pathlib import PurePath

from checkers.history import Header, History, ProgramEntry
from checkers.verdict import Anomaly
from harness.backends.registry import has_virtual_time
from harness.explain.event_words import EventWords
from harness.explain.figures import rule
from harness.explain.maelstrom_words import anomaly_text
from harness.explain.schedule import final_lines, schedule_lines
from harness.pack.contents import Contents
from harness.pack.tries import Tries, tries_needed
from harness.report.markdown import fenced, literal
from harness.report.stored import StoredRun
from harness.run.programs.commands import RUN_DIRECTORY
from harness.run.programs.images import is_image
from harness.run.records.packed import PACK, PAGE, SUBJECT
from harness.run.records.store import HISTORY, LOG, MESSAGES, NODES, PLAN, VERDICT, messages_if_readable
from harness.shrink.target import leading_anomaly
from harness.subjects.images.archives import VARIABLE as ARCHIVES
from harness.subjects.images.names import name_for_saving
from harness.support.errors import BadInput
from harness.support.named import load

TEXT_CHARS_MAX = 2000
FILES_LISTED_MAX = 40
RUN_FILE_DESCRIPTIONS = {
    PAGE: "the run as a web page",
    LOG: "the logs of all nodes, merged by time",
    NODES: "the log of each node",
    PLAN: "each operation and fault with its time; you can edit it",
    HISTORY: "every event of the run; the line numbers above refer to this file",
    VERDICT: "what the checkers found",
    MESSAGES: "the messages between the nodes, each as [sent (ns), from, to, text, bytes, fate, arrived (ns)]",
    PACK: "the expected result of a replay",
}


def readme(run: StoredRun, contents: Contents) -> str:
    """Return the text of the report.  `run` is the run in the folder, which is already redacted."""
    assert run.evidence is not None
    history = History(run.evidence.header, run.evidence.events)
    found = ((name, leading_anomaly(run.verdict, name)) for name in contents.anomalies)
    name, anomaly = next((name, anomaly) for name, anomaly in found if anomaly is not None)
    blocks = [
        f"# {_escape(contents.subject.name)}: {_escape(anomaly.name)}",
        *(f"**Warning:** {_escape(warning)}." for warning in contents.warnings()),
        *_failure_section(run, history, name.partition("/")[0], anomaly, contents),
        *_programs_section(history.header, contents),
        *_reproduce_section(history.header, contents),
        *_investigate_section(history, anomaly, contents),
        *_check_fix_section(history.header, contents),
        *_files_section(run, contents),
    ]
    return "\n\n".join(blocks) + "\n"


def _failure_section(
    run: StoredRun, history: History, checker: str, anomaly: Anomaly, contents: Contents
) -> Iterator[str]:
    """Describe the anomaly, and the schedule of operations and faults that leads to it."""
    header = history.header
    place = "in a simulator with virtual time" if has_virtual_time(header.backend) else "on real nodes"
    yield f"knhk-harness ran {len(header.nodes)} nodes {place}, and checked what their clients saw."
    yield f"**The claim:** {_escape(header.plan.get('shows', '-'))}"
    yield f"**The violated rule:** {_escape(rule(checker) or _rule_of_custom_checker(checker))}."
    yield f"**What happened:** {_escape(anomaly_text(header, anomaly.message))}"
    yield "## The schedule"
    if contents.packed.is_shrunk:
        yield "The schedule was shrunk to the steps that the failure needs. Times count from the start of the load."
    else:
        yield "The failure may not need all of these steps. Times count from the start of the load."
    words = EventWords(history)
    steps = schedule_lines(run.plan, words, cited=anomaly.events, messages=messages_if_readable(run.path))
    lines = [line.removeprefix("    ") for line in (*steps, *final_lines(words, anomaly.events))]
    yield _code_block(*lines or ["no operation and no fault"])


def _rule_of_custom_checker(checker: str) -> str:
    """Return the rule that a user's checker enforces, from the first paragraph of its docstring."""
    docstring = ""
    with suppress(BadInput):
        check = load(checker)
        docstring = check.__doc__ or ""
    first_paragraph = " ".join(docstring.strip().partition("\n\n")[0].split()).rstrip(".")
    source = f"the sender's checker {checker}"
    return f"{first_paragraph} ({source})" if first_paragraph else f"see {source}, whose code is in {SUBJECT}/"


def _programs_section(header: Header, contents: Contents) -> Iterator[str]:
    """List the builds that failed, and how the nodes were started."""
    if not header.programs:
        return
    yield "## The programs"
    rows = [
        [program.name, program.version or "-", _expected_location(program, header, contents), program.sha256]
        for program in header.programs
    ]
    table = [["program", "version", "where a replay looks for it", "sha256"], ["---"] * 4, *rows]
    yield "\n".join(f"| {' | '.join(map(_escape, row))} |" for row in table)
    yield from _image_instructions(header)
    if contents.packed.files:
        yield f"A replay builds an image only if your engine lacks it, or if you have changed a file in {SUBJECT}/."
    if commands := [shlex.join(program.command) for program in header.programs if program.command]:
        note = (
            f" {RUN_DIRECTORY} stands for the run's own directory."
            if any(f"{RUN_DIRECTORY}/" in line for line in commands)
            else ""
        )
        yield f"The first node is started with this command.{note}"
        yield _code_block(*commands)
    if header.subject is not None:
        yield f"{_escape(header.subject.file)} describes the system under test, and names the code that drives it."


def _image_instructions(header: Header) -> Iterator[str]:
    """Explain how to hand over the container images, if the run used any."""
    names = sorted({program.version for program in header.programs if is_image(program)})
    if not names:
        return
    yield (
        "The images are not in this folder, and the harness does not pull them. An image contains everything that its "
        "build copied, including any secrets. The sender can export the images as follows:"
    )
    tags = {name: name_for_saving(name) for name in names}
    tagging = [shlex.join(["docker", "tag", name, tag]) for name, tag in tags.items() if tag != name]
    saved = dict.fromkeys([*names, *tags.values()])
    yield _code_block(*tagging, shlex.join(["docker", "save", "--output", "images.tar", *saved]))
    if has_virtual_time(header.backend):
        yield "A replay then reads that file, and needs no Docker engine:"
        yield _code_block(f"export {ARCHIVES}=/path/of/images.tar")
    else:
        yield "`docker load --input images.tar` then loads them into your Docker engine."


def _expected_location(program: ProgramEntry, header: Header, contents: Contents) -> str:
    """Return where a replay looks for the program."""
    if is_image(program):
        return "in an archive, or in the Docker engine" if has_virtual_time(header.backend) else "in the Docker engine"
    if program.on_path:
        return "on PATH; you install it"
    if not program.file:
        return "in the harness's Python; you install it"
    is_packed = any(PurePath(file).is_relative_to(program.file) for file in contents.files)
    return program.file if is_packed else f"{program.file}; you put it there"


def _reproduce_section(header: Header, contents: Contents) -> Iterator[str]:
    """Give the commands that install the harness and replay the folder."""
    packed = contents.packed
    yield "## Reproduce it"
    is_simulated = has_virtual_time(header.backend)
    needs = "no root access" if is_simulated else f"what `knhk doctor` lists for the backend {header.backend}"
    yield (
        f"You need Linux, Python 3.11 or newer, and {needs}. The harness is not on PyPI: SOURCE is a clone or a wheel "
        f"of knhk-harness {_escape(packed.harness)}, which the sender can give you. A replay runs the code in "
        f"{SUBJECT}/, so read that first. In this folder:"
    )
    packages = [f"{package.name}=={package.version}" for package in contents.packages if package.version]
    exports = [f"export {name}={shlex.quote(value or 'VALUE')}" for name, value in contents.variables.items()]
    yield _code_block(
        "python3 -m venv ~/knhk-venv && . ~/knhk-venv/bin/activate",
        shlex.join(["pip", "install", "SOURCE", *packages]),
        *exports,
        "knhk replay .",
    )
    yield "The replay stores its run in store/ below the current directory. Exit code 1 means that the run failed."
    python = _escape(header.versions.get("python", ""))
    if packed.trace_hash is not None:
        yield (
            f"With the same builds and Python {python}, the replay is exact, and prints the trace hash "
            f"`{packed.trace_hash}`. Otherwise the timing may differ; if the run then passes, it tries other seeds."
        )
    elif not is_simulated:
        yield "Real nodes differ from run to run, so it may take several replays to reproduce the failure."
    if contents.secrets:
        yield (
            "Secrets are redacted with placeholders such as SECRET_1, which usually work as they are. If a program "
            f"needs a real value, replace the placeholder in all files of {SUBJECT}/ and in the variables above."
        )
    if None in contents.variables.values():
        yield "Each VALUE comes from the sender's environment or from an env file. Ask the sender for it."
    if machine := header.versions.get("machine"):
        yield f"The sender's machine: {_escape(machine)}."


def _investigate_section(history: History, anomaly: Anomaly, contents: Contents) -> Iterator[str]:
    """Give the commands that show more of the failed run."""
    yield "## Investigate"
    commands = {"knhk show .": "the faults, the operations and the logs around the failure"}
    if anomaly.events:
        line = max(anomaly.events)
        commands[f"knhk show . --event {line}"] = "the event that reveals the failure, in full"
        if has_virtual_time(history.header.backend) and any(program.command for program in history.header.programs):
            # Rounded down, because the run may end with this event.
            seconds = max(0, int(1000 * EventWords(history).seconds(line))) / 1000
            commands[f"knhk replay . --at {seconds:.3f}s"] = "stop at this time, and show the nodes' files and threads"
    if not contents.packed.is_shrunk:
        commands["knhk shrink . --for 5m"] = "search for a smaller schedule"
    width = max(map(len, commands))
    yield _code_block(*(f"{command:{width}}  # {purpose}" for command, purpose in commands.items()))


def _check_fix_section(header: Header, contents: Contents) -> Iterator[str]:
    """Explain how to replay with a fixed build.  Yield nothing if the run has recorded no programs."""
    if not header.programs:
        return
    yield "## Check a fix"
    yield "Replace the old build with yours, at the place that the table above names, and replay again:"
    has_only_path = all(program.on_path for program in header.programs)
    yield _code_block("PATH=/directory/of/your/build:$PATH knhk replay ." if has_only_path else "knhk replay .")
    needed = tries_needed(Tries(contents.packed.tries, contents.packed.failed_tries))
    text = (
        "Another build may pass by chance, because its timing differs. So the replay says that the build differs, and "
        f"if it passes, tries the schedule up to {needed} more times, with other seeds. The tries also renumber the "
        "nodes, because the seed decides which node leads. The exit code is 1 if any try fails."
    )
    if contents.packed.tries:
        text += f" With the packed build, {contents.packed.failed_tries} of {contents.packed.tries} such tries fail."
    yield text
    if header.subject is not None:
        yield "A sweep looks for other ways to trigger the bug:"
        yield _code_block(
            shlex.join(["knhk", "sweep", "--for", "10m", "--backend", header.backend, "--subject", header.subject.file])
        )


def _files_section(run: StoredRun, contents: Contents) -> Iterator[str]:
    """List the files in the folder, and what was left out."""
    yield "## Files"
    items = [
        f"[{name}]({name}): {purpose}" for name, purpose in RUN_FILE_DESCRIPTIONS.items() if (run.path / name).exists()
    ]
    items += map(_escape, contents.files[:FILES_LISTED_MAX])
    if more := contents.files[FILES_LISTED_MAX:]:
        items.append(f"and {len(more)} more in {SUBJECT}/")
    yield "\n".join(f"- {item}" for item in items)
    if omissions := list(contents.omissions()):
        yield "Left out:"
        yield "\n".join(f"- {_escape(omission)}" for omission in omissions)


def _escape(text: str) -> str:
    return literal(text, width=TEXT_CHARS_MAX)


def _code_block(*lines: str) -> str:
    return "\n".join(fenced(list(lines)))
