"""The clients of one node as a process.  Its argument is the descriptor of a socket; it ends when that closes.

The process is in the node's network namespace.  So each thread of a client library is on the node's side of a
partition.
"""

from __future__ import annotations

import asyncio
import gc
import os
import socket
import sys
from typing import Any

from harness.subjects.adapter import TIMED, UNWATCHED
from harness.subjects.adapter.adapter import JOIN, RECOVER, WrongAdapter, load_adapter, recover
from harness.subjects.adapter.channel import Channel, answer_calls, as_json
from harness.subjects.adapter.clients import Clients
from harness.support.named import root_of
from knhk_hidden import give_way

SOCKET_SECONDS = 60.0
"""For libraries that set no time-out, so that abandoned calls end at last."""


async def serve(channel: Channel) -> None:
    """The first message is (adapter, host), and its answer the client's methods.  Later ones are calls."""
    number, file, host = await channel.receive()
    os.chdir(file.parent)
    give_way(to_subject_in=[file.parent, root_of(file.parent)])
    try:
        adapter = load_adapter(file)
        clients = Clients(adapter.Client, host)
    except WrongAdapter as error:
        channel.send(number, "wrong", str(error))
        return
    if UNWATCHED not in sys.argv:
        clients.dials.watch()
    _reset_collector()
    channel.send(number, "ok", as_json([*dir(clients.kind), JOIN], ""))

    async def invoke(name: str, action: str, arguments: list[Any], timeout_s: float, key_type: str) -> tuple[str, Any]:
        if action == RECOVER:
            return await recover(adapter, host, asyncio.to_thread)
        return await clients.invoke(name, action, arguments, timeout_s, key_type)

    await answer_calls(channel, invoke, file.name, timed=TIMED in sys.argv)


def _reset_collector() -> None:
    """Let the next collections come at the same points, whatever the imports have allocated.

    A collection closes the sockets of abandoned clients, which the server sees.  Without this, a simulated run would
    depend on which modules have cached bytecode.
    """
    gc.freeze()
    gc.collect()  # it finds nothing, but resets the counts and empties the free lists


async def main() -> None:
    channel = await Channel.on(socket.socket(fileno=int(sys.argv[1])))
    socket.setdefaulttimeout(SOCKET_SECONDS)
    await serve(channel)


if __name__ == "__main__":
    asyncio.run(main())
