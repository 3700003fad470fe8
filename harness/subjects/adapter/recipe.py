"""Asks an adapter how a node starts, and checks its answers."""

from __future__ import annotations

import errno
import inspect
import os
import shlex
from collections.abc import Mapping
from pathlib import Path
from types import ModuleType
from typing import Any

from harness.subjects.adapter.adapter import Host, WrongAdapter, load_adapter
from harness.subjects.adapter.addresses import for_set_up, former_addresses, with_present_address
from harness.support import confined
from harness.support.named import describe, root_of
from harness.support.redaction import redacted_prints
from knhk_hidden import user_names


class Functions:
    """The functions that the adapters of servers and of asyncio programs have in common."""

    def __init__(self, module: ModuleType) -> None:
        self._name, self._module = Path(str(module.__file__)).name, module

    def _call(self, name: str, argument: object) -> Any:
        try:
            return getattr(self._module, name, lambda _: {})(argument)
        except (Exception, SystemExit) as error:
            raise WrongAdapter(f"{self._name}: {name} raised {describe(error)}") from None

    def _table(self, name: str, host: Host) -> Mapping[str, Any]:
        table = self._call(name, host)
        if not isinstance(table, Mapping):
            raise WrongAdapter(f"{self._name}: {name} returned {table!r:.60}, and not a dict")
        return table

    def environment(self, host: Host) -> dict[str, str]:
        return {str(name): str(value) for name, value in self._table("environment", host).items()}

    def write_files(self, host: Host, data: Path) -> None:
        """Write the node's files that `data` lacks.  The others stay, because some programs keep state in them.

        Only the node's own address is renewed in them.
        """
        for name, content in self._table("files", host).items():
            wanted = Path(os.path.normpath(host.data / name))
            if host.data not in wanted.parents or not isinstance(content, str | bytes):
                raise WrongAdapter(f"{self._name}: files: {name} must lie in node.data, and have a string or bytes")
            path = wanted.relative_to(host.data)
            try:
                if not (data / path).exists():  # `create` syncs: a power loss must take only what the program wrote
                    confined.create(data, path, content.encode() if isinstance(content, str) else content)
                elif former_addresses(host):
                    _renew_address(host, data, path)
            except OSError as error:
                if error.errno not in (errno.ENOTDIR, errno.ELOOP, errno.EXDEV):
                    raise
                raise WrongAdapter(f"{self._name}: files: {name} lies behind a link, a mount or a file") from None


def _renew_address(host: Host, data: Path, path: Path) -> None:
    with confined.directory(data, path.parent) as parent, confined.opened(parent, path.name, os.O_RDWR) as file:
        content = os.read(file, os.fstat(file).st_size)
        renewed = with_present_address(content, host)
        if renewed != content:
            os.pwrite(file, renewed, 0)
            os.ftruncate(file, len(renewed))
            os.fsync(file)


class Recipe(Functions):
    """The functions of the adapter in `file`.  Everything here raises WrongAdapter."""

    def __init__(self, file: Path, *, needs_command: bool = True) -> None:
        with user_names(file.parent, root_of(file.parent)), redacted_prints():
            super().__init__(load_adapter(file))
        if not needs_command:
            return
        if hasattr(self._module, "start") and not hasattr(self._module, "command"):
            remedy = "if its start(node) starts a Python program, put is_asyncio = true into the subject file"
            remedy += ", beside the key that names this adapter"
            raise WrongAdapter(f"{self._name} was taken for a server's adapter, but has no command(node); {remedy}")
        self._require("command", "def command(node) or a def start(node)")

    def _call(self, name: str, argument: object) -> Any:
        with redacted_prints():
            return super()._call(name, argument)

    def _require(self, name: str, form: str) -> None:
        try:
            inspect.signature(getattr(self._module, name)).bind(None)
        except (AttributeError, TypeError):
            raise WrongAdapter(f"{self._name} needs a {form}, see docs/guides/servers.md") from None

    def has_client(self, *, needed: bool) -> bool:
        if needed or hasattr(self._module, "Client"):
            self._require("Client", "class Client with __init__(self, node)")
        return hasattr(self._module, "Client")

    def prepare(self, hosts: list[Host]) -> None:
        self._call("prepare", list(map(for_set_up, hosts)))

    def commands(self, host: Host) -> list[list[str]]:
        """Return the words of each program of the node."""
        return self._words("command", self._call("command", host))

    def init_commands(self, host: Host) -> list[list[str]]:
        """Return the words of each step that an empty disk needs before the first start."""
        given = self._call("init_commands", for_set_up(host))
        return self._words("init_commands", given) if given else []

    def _words(self, name: str, given: Any) -> list[list[str]]:
        try:
            words = shlex.split(given) if isinstance(given, str) else list(given)
        except (TypeError, ValueError):
            words = []
        kinds = {isinstance(word, list | tuple) for word in words}
        commands = words if kinds == {True} else [words]
        if len(kinds) != 1 or not all(commands):
            forms = "a string, a list of words, or a list of such lists"
            raise WrongAdapter(f"{self._name}: {name} returned {given!r:.60}, and not {forms}")
        return [list(map(str, command)) for command in commands]
