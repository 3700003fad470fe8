"""A container from one start until its end: its mounted files, its namespaces, and the programs that start in it."""

from __future__ import annotations

import signal
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from typing import NamedTuple

from harness.backends.containers.compose.hooks import Hook
from harness.backends.simulated_containers.definition import DEFAULT_PATH, Definition
from harness.backends.simulated_containers.files import Files, Mount
from harness.backends.simulator.lockstep.kernel.container import Container, Ids
from harness.backends.simulator.lockstep.kernel.root import Root
from harness.backends.simulator.lockstep.servers.program import InContainer, Machine, NodeProgram
from harness.support.errors import HostError, NotReady

SIGNALLED = 128


class NoSuchProgram(Exception):
    """The container lacks the executable file or the user for a command.  The message is one line."""


class Context(NamedTuple):
    """What a program starts with."""

    ids: Ids
    environment: dict[str, str]
    directory: str


class Running:
    """`variables` are added to those of the definition.  The constructor raises NotReady."""

    def __init__(
        self,
        machine: Machine,
        definition: Definition,
        files: Files,
        mounts: Iterable[Mount],
        variables: Mapping[str, str],
    ) -> None:
        self._machine, self.definition, self._files = machine, definition, files
        self._variables = variables
        spec = definition.spec
        try:
            root = files.mount(mounts, directory=definition.directory, read_only=spec.get("read_only", False))
            self._context = self._context_of(definition, root)
            self._container = Container(root, definition.hostname, self._context.ids)
            if spec.get("init"):
                self._container.start_init()
        except (OSError, HostError) as error:
            raise NotReady(f"the container {machine.place.name} cannot be made: {error}") from None
        machine.disk.root = root

    def _context_of(self, definition: Definition, root: Root) -> Context:
        ids = definition.ids(root)
        return Context(ids, definition.environment(root, ids.users[0], self._variables), definition.directory)

    def _context_of_hook(self, hook: Hook) -> Context:
        try:
            return self._context_of(self.definition.of_hook(hook), self._container.root)
        except HostError as error:
            raise NoSuchProgram(str(error)) from None

    def launch(
        self, command: list[str], on_exit: Callable[[str], None], *, is_visitor: bool = False, hook: Hook | None = None
    ) -> NodeProgram:
        """Raises NoSuchProgram.  We search for it ourselves, because a failed `exec` would go on with our own code."""
        spec = self.definition.spec
        ids, environment, directory = self._context if hook is None else self._context_of_hook(hook)
        if not command:
            raise NoSuchProgram("neither the service nor its image has a command")
        search_path = environment.get("PATH", DEFAULT_PATH)
        executable = self._container.root.find_program(command[0], search_path, directory)
        if executable is None:
            raise NoSuchProgram(f"cannot run {command[0]}: the container has no such executable file")
        has_open_input = not is_visitor and bool(spec.get("stdin_open") or spec.get("tty"))
        self._container.ids = ids  # a new program takes them from there
        inside = InContainer(self._container, executable, is_visitor, has_open_input)
        try:
            return NodeProgram(self._machine, command, environment, Path(directory), on_exit=on_exit, inside=inside)
        except OSError as error:
            raise NotReady(f"{command[0]} cannot start in the container {self._machine.place.name}: {error}") from None

    def close(self) -> None:
        """Call this when all its programs are killed."""
        self._container.close()
        self._machine.disk.root = None
        self._files.unmount(self._container.root)


def code_of(how: str) -> int:
    """Return the exit code that Docker would show for words such as "exit code 1" or "signal SIGSEGV"."""
    kind, _, word = how.rpartition(" ")
    if kind == "exit code":
        return int(word)
    return SIGNALLED + (int(word) if word.isdecimal() else getattr(signal, word, signal.SIGKILL))
