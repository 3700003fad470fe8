"""The report of a packed failure, in Markdown, for a maintainer who does not know the harness."""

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
from harness.explain.maelstrom_words import anomaly_text, claim_text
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

TEXT_MAX = 2000
FILES_LISTED = 40
FILES_OF_THE_RUN = {
    PAGE: "the run as a page for a browser",
    LOG: "what the nodes have logged, by time",
    NODES: "the log of each node",
    PLAN: "each operation and fault with its time; you can edit it",
    HISTORY: "each event of the run; the line numbers above are those of this file",
    VERDICT: "what the checkers have found",
    MESSAGES: "the messages between the nodes, each as [sent (ns), from, to, text, bytes, fate, arrived (ns)]",
    PACK: "what a replay compares its result with",
}


def readme(run: StoredRun, contents: Contents) -> str:
    assert run.evidence is not None
    history = History(run.evidence.header, run.evidence.events)
    found = ((name, leading_anomaly(run.verdict, name)) for name in contents.anomalies)
    name, anomaly = next((name, anomaly) for name, anomaly in found if anomaly is not None)
    blocks = [
        f"# {_text(contents.subject.name)}: {_text(anomaly.name)}",
        *(f"**Warning:** {_text(warning)}." for warning in contents.warnings()),
        *_failure(run, history, name.partition("/")[0], anomaly, contents),
        *_programs(history.header, contents),
        *_repeat(history.header, contents),
        *_look_inside(history, anomaly, contents),
        *_repair(history.header, contents),
        *_files(run, contents),
    ]
    return "\n\n".join(blocks) + "\n"


def _failure(run: StoredRun, history: History, checker: str, anomaly: Anomaly, contents: Contents) -> Iterator[str]:
    header = history.header
    place = "in a simulator with virtual time" if has_virtual_time(header.backend) else "on real nodes"
    yield f"knhk-harness has run {len(header.nodes)} nodes {place}, and has checked what their clients saw."
    yield f"**The claim:** {_text(claim_text(header))}"
    yield f"**The rule that is broken:** {_text(rule(checker) or _own_rule(checker))}."
    yield f"**What happened:** {_text(anomaly_text(header, anomaly.message))}"
    yield "## The schedule"
    if contents.packed.is_shrunk:
        yield "A search has left out each step that the failure does not need. Times count from the start of the load."
    else:
        yield "The failure may not need all of these steps. Times count from the start of the load."
    words = EventWords(history)
    steps = schedule_lines(run.plan, words, cited=anomaly.events, messages=messages_if_readable(run.path))
    lines = [line.removeprefix("    ") for line in (*steps, *final_lines(words, anomaly.events))]
    yield _code(*lines or ["no operation and no fault"])


def _own_rule(checker: str) -> str:
    """The docstring of a user's checker says what it demands."""
    demanded = ""
    with suppress(BadInput):
        check = load(checker)
        demanded = check.__doc__ or ""
    first_paragraph = " ".join(demanded.strip().partition("\n\n")[0].split()).rstrip(".")
    source = f"the sender's checker {checker}"
    return f"{first_paragraph} ({source})" if first_paragraph else f"that of {source}, whose code is in {SUBJECT}/"


def _programs(header: Header, contents: Contents) -> Iterator[str]:
    if not header.programs:
        return
    yield "## The programs"
    rows = [[p.name, p.version or "-", _place(p, header, contents), p.sha256] for p in header.programs]
    table = [["program", "version", "where a replay looks for it", "sha256"], ["---"] * 4, *rows]
    yield "\n".join(f"| {' | '.join(map(_text, row))} |" for row in table)
    yield from _images(header)
    if contents.packed.files:
        yield f"A replay builds an image only if your engine lacks it, or if you have changed a file in {SUBJECT}/."
    if commands := [shlex.join(program.command) for program in header.programs if program.command]:
        note = (
            f" {RUN_DIRECTORY} stands for the run's own directory."
            if any(f"{RUN_DIRECTORY}/" in line for line in commands)
            else ""
        )
        yield f"The first node starts so.{note}"
        yield _code(*commands)
    if header.subject is not None:
        yield f"{_text(header.subject.file)} describes the system under test, and names the code that drives it."


def _images(header: Header) -> Iterator[str]:
    names = sorted({program.version for program in header.programs if is_image(program)})
    if not names:
        return
    yield (
        "The images are not in this folder, and the harness pulls none. The sender can save them. "
        "An image has all that its build has copied, with any secrets:"
    )
    tags = {name: name_for_saving(name) for name in names}
    tagging = [shlex.join(["docker", "tag", name, tag]) for name, tag in tags.items() if tag != name]
    saved = dict.fromkeys([*names, *tags.values()])
    yield _code(*tagging, shlex.join(["docker", "save", "--output", "images.tar", *saved]))
    if has_virtual_time(header.backend):
        yield "A replay then reads that file, and needs no Docker engine:"
        yield _code(f"export {ARCHIVES}=/path/of/images.tar")
    else:
        yield "`docker load --input images.tar` then gives them to your engine."


def _place(program: ProgramEntry, header: Header, contents: Contents) -> str:
    if is_image(program):
        return "in an archive, or in the Docker engine" if has_virtual_time(header.backend) else "in the Docker engine"
    if program.on_path:
        return "on PATH; you install it"
    if not program.file:
        return "in the harness's Python; you install it"
    is_packed = any(PurePath(file).is_relative_to(program.file) for file in contents.files)
    return program.file if is_packed else f"{program.file}; you put it there"


def _repeat(header: Header, contents: Contents) -> Iterator[str]:
    packed = contents.packed
    yield "## Repeat it"
    is_simulated = has_virtual_time(header.backend)
    needs = "no root" if is_simulated else f"what `knhk doctor` lists for the backend {header.backend}"
    yield (
        f"You need Linux, Python 3.11 or newer, and {needs}. The harness is not on PyPI: SOURCE is a clone or a wheel "
        f"of knhk-harness {_text(packed.harness)}, which the sender can give you. A replay runs the code in "
        f"{SUBJECT}/, so read that first. In this folder:"
    )
    packages = [f"{package.name}=={package.version}" for package in contents.packages if package.version]
    exports = [f"export {name}={shlex.quote(value or 'VALUE')}" for name, value in contents.variables.items()]
    yield _code(
        "python3 -m venv ~/knhk-venv && . ~/knhk-venv/bin/activate",
        shlex.join(["pip", "install", "SOURCE", *packages]),
        *exports,
        "knhk replay .",
    )
    yield "The replay stores its run in store/ below the current directory. Exit code 1 means that the run has failed."
    python = _text(header.versions.get("python", ""))
    if packed.trace_hash is not None:
        yield (
            f"With the same builds and Python {python}, it repeats each event, and prints the trace hash "
            f"`{packed.trace_hash}`. Otherwise the timing may differ; if the run then passes, other seeds follow."
        )
    elif not is_simulated:
        yield "Real nodes differ from run to run, so the failure may need several replays."
    if contents.secrets:
        yield (
            "A word such as SECRET_1 stands for each secret, and usually works as it is. If the programs need a real "
            f"value, put yours in its place in all files of {SUBJECT}/ and in these variables."
        )
    if None in contents.variables.values():
        yield "Each VALUE stood in a file of variables, which is left out. Ask the sender for it."
    if machine := header.versions.get("machine"):
        yield f"The sender's machine: {_text(machine)}."


def _look_inside(history: History, anomaly: Anomaly, contents: Contents) -> Iterator[str]:
    yield "## Look inside"
    commands = {"knhk show .": "the faults, the operations and the logs around the failure"}
    if anomaly.events:
        line = max(anomaly.events)
        commands[f"knhk show . --event {line}"] = "the event that shows it, in full"
        if has_virtual_time(history.header.backend) and any(program.command for program in history.header.programs):
            # Rounded down, because the run may end with this event.
            seconds = max(0, int(1000 * EventWords(history).seconds(line))) / 1000
            commands[f"knhk replay . --at {seconds:.3f}s"] = "stop at this time: the nodes' files and threads"
    if not contents.packed.is_shrunk:
        commands["knhk shrink . --for 5m"] = "search for a smaller schedule"
    width = max(map(len, commands))
    yield _code(*(f"{command:{width}}  # {purpose}" for command, purpose in commands.items()))


def _repair(header: Header, contents: Contents) -> Iterator[str]:
    if not header.programs:
        return
    yield "## Check a repair"
    yield "Put your build where a replay looks for it, in place of the old one, and replay again:"
    has_only_path = all(program.on_path for program in header.programs)
    yield _code("PATH=/directory/of/your/build:$PATH knhk replay ." if has_only_path else "knhk replay .")
    needed = tries_needed(Tries(contents.packed.tries, contents.packed.failed_tries))
    text = (
        "Another build may pass by chance, because its timing differs. So the replay says that the build differs, and "
        f"if it passes, tries the schedule up to {needed} more times, with other seeds. The tries also renumber the "
        "nodes, because the seed decides who leads. The exit code is 1 if any try fails."
    )
    if contents.packed.tries:
        text += f" With the packed build, {contents.packed.failed_tries} of {contents.packed.tries} such tries fail."
    yield text
    if header.subject is not None:
        yield "A sweep looks for other ways to the bug:"
        yield _code(
            shlex.join(["knhk", "sweep", "--for", "10m", "--backend", header.backend, "--subject", header.subject.file])
        )


def _files(run: StoredRun, contents: Contents) -> Iterator[str]:
    yield "## Files"
    items = [f"[{name}]({name}): {purpose}" for name, purpose in FILES_OF_THE_RUN.items() if (run.path / name).exists()]
    items += map(_text, contents.files[:FILES_LISTED])
    if more := contents.files[FILES_LISTED:]:
        items.append(f"and {len(more)} more in {SUBJECT}/")
    yield "\n".join(f"- {item}" for item in items)
    if omissions := list(contents.omissions()):
        yield "Left out:"
        yield "\n".join(f"- {_text(omission)}" for omission in omissions)


def _text(text: str) -> str:
    return literal(text, width=TEXT_MAX)


def _code(*lines: str) -> str:
    return "\n".join(fenced(list(lines)))
