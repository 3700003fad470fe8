"""When test commands may begin, and what the end of one means.  It reads no clock, and runs nothing.

An operation's object is the template, and its action the command.  Its answer is:

    ok      the command ran to its end.  The value is None after exit code 0, and else the code and the last output
    fail    it was not started, as when its container is down or paused
    info    its container ended meanwhile, or its time was over
"""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

from harness.backends.backend import Answer
from harness.backends.containers.container import Executed
from harness.plan.commands import Command
from harness.support.errors import NotReady

OUTPUT_KEPT, LINES_SHOWN = 2000, 8
TIME_SHARE = 0.98
"""A command is ended a little before its client's time-out, so that the client's next command does not overlap it."""
SETUP_COMPLETE = b'"antithesis_setup"'
SIGNAL_BYTES_MAX = 64 << 20
NO_SIGNAL = (
    "no container has signalled setup_complete after {seconds:g} s (start_s); when the system is ready, let one run: "
    """echo '{{"antithesis_setup": {{"status": "complete"}}}}' >>"$ANTITHESIS_OUTPUT_DIR/sdk.jsonl\""""
)
NOT_STARTED = Answer("fail", error="its container is down or paused")
INTERRUPTED = Answer("info", error="its container ended or was paused meanwhile")


def is_setup_complete(outputs: Iterable[Path], *, waited_s: float, start_s: float) -> bool:
    """`outputs` are the containers' files for the SDK.  Raises NotReady if the time is over."""
    for output in outputs:
        with suppress(OSError), output.open("rb") as file:
            if SETUP_COMPLETE in file.read(SIGNAL_BYTES_MAX):
                return True
    if waited_s > start_s:
        raise NotReady(NO_SIGNAL.format(seconds=start_s))
    return False


def check_first(command: Command, answer: Answer) -> None:
    """Raises NotReady unless the `first_` command has succeeded."""
    which = f"{command.template}/{command.name} on node {command.node}"
    if answer.outcome != "ok":
        raise NotReady(f"{which} did not run to its end: {answer.error}")
    if answer.value is not None:
        last_lines = answer.value["output"].splitlines()[-LINES_SHOWN:]
        raise NotReady(f"{which} exited with {answer.value['exit']}", last_lines)


def answer_to(executed: Executed) -> Answer:
    if executed.code is None:
        return INTERRUPTED
    if executed.code == 0:
        return Answer("ok")
    return Answer("ok", {"exit": executed.code, "output": executed.output[-OUTPUT_KEPT:]})


def timed_out(timeout_s: float) -> Answer:
    return Answer("info", error=f"it has not ended within {timeout_s:g} s (timeout_s)")


def log_text(command: Command, executed: Executed) -> str:
    how = "no end" if executed.code is None else f"exit {executed.code}"
    lines = [f"--- {command.template}/{command.name}: {how}", *executed.output[-OUTPUT_KEPT:].splitlines()]
    return "".join(f"{line}\n" for line in lines)
