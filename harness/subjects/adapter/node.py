"""An asyncio program as a real node.  Its argument is the descriptor of a socket; it ends when that closes.

The first message imports the adapter, and the second starts the program.  Later ones are calls.
"""

from __future__ import annotations

import asyncio
import fcntl
import os
import socket
import sys
import threading
import time
from contextlib import suppress
from pathlib import Path
from types import ModuleType
from typing import Any

from harness.subjects.adapter.adapter import JOIN, Host, WrongAdapter, first_to_prepare, load_adapter
from harness.subjects.adapter.addresses import for_set_up
from harness.subjects.adapter.channel import Channel, answer_calls, as_json
from harness.subjects.adapter.environment import set_environment
from harness.subjects.adapter.exceptions import Exceptions, has_failed_unnoticed, mark_tasks, traceback_of
from harness.subjects.adapter.log import PRINT, capture
from harness.subjects.adapter.own_hooks import report_of
from harness.subjects.adapter.program import Program
from harness.support.named import describe, root_of
from knhk_hidden import give_way

AWAITED_S = 0.1
"""A failed task is reported after this time.  It is short, because a kill would lose the report."""
LAST_REPORTS = "(last reports)"
"""This call returns when the tasks that have failed before it are reported."""
UNSENT_BYTES_MAX = 1 << 22
"""Beyond this, lines go only to node.log."""


class ReportingLoop(asyncio.SelectorEventLoop):
    """Sends the program's log lines and exceptions to the harness, and writes them to node.log."""

    _exceptions: Exceptions

    def report_to(self, channel: Channel, expected: list[str]) -> None:
        """Threads, and the loops that the program makes, report through this loop too."""
        self._channel, ReportingLoop._exceptions = channel, Exceptions(self._tell, expected)
        vars(asyncio.unix_events)["_UnixDefaultEventLoopPolicy"]._loop_factory = ReportingLoop
        threading.excepthook = lambda ended: self._exceptions.of_thread(ended, time.monotonic_ns())
        capture(lambda level, text: self._tell("log", time.monotonic_ns(), {"level": level, "text": text}))
        mark_tasks()
        self._note_awaited()

    def _tell(self, name: str, at: int, data: dict[str, Any]) -> None:
        if name == "exception":
            _write("\n  ".join([f"exception in {data['in']}", *data["traceback"]]) + "\n")
        elif name == "log":
            _write(
                data["text"] if data["level"] == PRINT else f"{time.strftime('%T')} {data['level']} {data['text']}\n"
            )
        if threading.current_thread() is threading.main_thread():
            self._send(name, at, data)
        else:
            self.call_soon_threadsafe(self._send, name, at, data)

    def _send(self, name: str, at: int, data: dict[str, Any]) -> None:
        transport = self._channel.writer.transport
        if not transport.is_closing() and (name != "log" or transport.get_write_buffer_size() < UNSENT_BYTES_MAX):
            self._channel.send(None, name, at, data)

    def _note_awaited(self) -> None:
        self._exceptions.note_awaited(time.monotonic_ns())
        self.call_later(AWAITED_S, self._note_awaited)

    def create_task(self, coro: Any, **options: Any) -> asyncio.Task[Any]:
        task = super().create_task(coro, **options)
        task.add_done_callback(self._ended)
        return task

    def _ended(self, task: asyncio.Task[Any]) -> None:
        if task._log_traceback:
            self.call_later(AWAITED_S, self._report, task, time.monotonic_ns())

    def _report(self, task: asyncio.Task[Any], ended: int) -> None:
        if has_failed_unnoticed(task):
            self._exceptions.of_task(task, ended)

    def default_exception_handler(self, context: dict[str, Any]) -> None:
        self._exceptions.of_loop(context, time.monotonic_ns())


def _write(text: str) -> None:
    with suppress(OSError):
        os.write(2, text.encode(errors="replace"))


def _prepare(adapter: ModuleType, file: Path, host: Host) -> None:
    """The first node of a cluster calls `prepare`, and the others wait for it."""
    lock = os.open(host.shared.parent, os.O_RDONLY)
    fcntl.flock(lock, fcntl.LOCK_EX)
    if first_to_prepare(host, file):
        getattr(adapter, "prepare", len)(for_set_up(host).nodes)
    os.close(lock)


async def serve(loop: ReportingLoop) -> None:
    channel, program = await Channel.on(socket.socket(fileno=int(sys.argv.pop()))), Program()
    number, file, host, sys.path[:], expected = await channel.receive()
    os.chdir(host.data)
    loop.report_to(channel, expected)
    give_way(to_subject_in=[file.parent, root_of(file.parent)])
    try:
        set_environment(file, host)
        adapter = load_adapter(file)
        _prepare(adapter, file, host)
        channel.send(number, "ok", b"null")
        (number,) = await channel.receive()
        await program.start(adapter, host)
        methods = [name for name in ("setup", "ready", "leave", "clock") if program.has(name)]
        channel.send(number, "ok", as_json([*methods, JOIN, *report_of(program.actions)], ""))
    except WrongAdapter as error:
        channel.send(number, "wrong", str(error) if str(error).startswith(file.name) else f"{file.name}: {error}")

    async def invoke(name: str, action: str, arguments: list[Any], timeout_s: float, key_type: str) -> tuple[str, Any]:
        if action == LAST_REPORTS:
            return await asyncio.sleep(AWAITED_S, ("ok", None))
        return await program.invoke(name, action, arguments, timeout_s, key_type)

    await answer_calls(channel, invoke, file.name)


def main() -> None:
    """`asyncio.run` would wait for the program's tasks and threads after an error."""
    loop = ReportingLoop()
    try:
        loop.run_until_complete(serve(loop))
    except BaseException as error:
        _write("\n".join([*traceback_of(error)[:-1], describe(error), ""]))
        os._exit(error.code if isinstance(error, SystemExit) and isinstance(error.code, int) else 1)


if __name__ == "__main__":
    main()
