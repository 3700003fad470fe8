"""Finds ports on loopback that are free for TCP and for UDP.

The ports lie below the ephemeral range.  So no outgoing connection takes a port by chance before its process binds it.
A port is not given out again soon.  Each process has a share of the range, so that no cluster takes the port of
another cluster's node while that node is down.
"""

from __future__ import annotations

import atexit
import os
import secrets
import socket
from collections import deque
from contextlib import closing, suppress
from functools import cache

LOW, HIGH = 10_240, 32_000
SHARES = 24
TRIES_MAX = 10_000
_GIVEN: deque[int] = deque(maxlen=500)
"""Ports that were given out recently.  Their processes may not have bound them yet."""


def free_ports(count: int) -> list[int]:
    """Return `count` different ports that are free on loopback.  Raises OSError if there are not enough."""
    found: list[int] = []
    share, _ = _claim_share(os.getpid())
    size = (HIGH - LOW) // SHARES
    ports = range(LOW + share * size, LOW + (share + 1) * size) if share < SHARES and size else range(LOW, HIGH)
    for _ in range(TRIES_MAX):
        if len(found) == count:
            return found
        port = secrets.choice(ports)
        if port not in _GIVEN and port not in found and _is_free(port):
            found.append(port)
            _GIVEN.append(port)
    raise OSError(f"no {count} free ports from {LOW} to {HIGH} on loopback")


@cache
def _claim_share(_pid: int) -> tuple[int, socket.socket]:
    """Return the number of this process's share, or SHARES if none is left, and the socket that holds it.

    The kernel frees the name of an abstract socket (unix(7)) when its process ends.
    """
    holder = socket.socket(socket.AF_UNIX)
    atexit.register(holder.close)  # otherwise Python warns of an unclosed socket at its exit
    for share in range(SHARES):
        with suppress(OSError):
            holder.bind(f"\0knhk-ports-{share}")
            return share, holder
    return SHARES, holder


def _is_free(port: int) -> bool:
    for kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM):
        with closing(socket.socket(socket.AF_INET, kind)) as one:
            try:
                one.bind(("127.0.0.1", port))
            except OSError:
                return False
    return True
