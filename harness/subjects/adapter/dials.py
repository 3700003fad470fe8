"""Prints into their log which nodes the clients of a node dial.  `check-subject` reads it there.

Python's audit events show its own sockets, and the addresses on a command line.  A native library shows only by the
connections that it keeps open.
"""

from __future__ import annotations

import re
import sys
from contextlib import suppress
from typing import Any, NamedTuple

from harness.subjects.adapter.adapter import Host

LOOKS = 8
"""Open connections are listed only after so many first answers, because that takes up to a tenth of a second."""
_DIALS, _LISTENS = "knhk: a client dials ", "knhk: a program listens on this node"


class Dialled(NamedTuple):
    """The names of the nodes that one node's clients have dialled, and whether that node has a server."""

    names: frozenset[str]
    listens: bool


def dials_in(text: str) -> Dialled:
    return Dialled(frozenset(re.findall(rf"{_DIALS}([\w.-]+)", text)), _LISTENS in text)


class Dials:
    """Does nothing before `watch`, because an audit hook stays for the life of the process."""

    def __init__(self, host: Host) -> None:
        self._host = host
        self._names: dict[str, str] = {}
        self._written: set[str] = set()
        self._looks = 0

    def watch(self) -> None:
        self._names = {address: node.name for node in self._host.nodes for address in (node.ip, node.name)}
        self._names |= dict.fromkeys(("127.0.0.1", "::1", "localhost"), self._host.name)
        self._looks = LOOKS
        sys.addaudithook(self._audit)

    def _audit(self, event: str, arguments: tuple[Any, ...]) -> None:
        if event in ("socket.connect", "socket.sendto"):
            self._note(str(arguments[1][0]) if isinstance(arguments[1], tuple) else "localhost")
        elif event == "subprocess.Popen":
            for word in re.findall(r"[\w.]+", str(arguments[1])):
                self._note(word)

    def look(self) -> None:
        if not self._looks:
            return
        self._looks -= 1
        import psutil  # it is slow to import, and unwatched clients never need it

        with suppress(psutil.Error, OSError):
            own = psutil.Process().net_connections()
            for connection in own:
                self._note(connection.raddr.ip.removeprefix("::ffff:") if connection.raddr else "")
            bound = {connection.laddr for connection in psutil.net_connections() if not connection.raddr}
            if bound.difference(connection.laddr for connection in own):
                self._write(_LISTENS)

    def _note(self, address: str) -> None:
        if address in self._names:
            self._write(_DIALS + self._names[address])

    def _write(self, line: str) -> None:
        if line not in self._written:
            self._written.add(line)
            with suppress(OSError):
                sys.stderr.write(f"{line}\n")
