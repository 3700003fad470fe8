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
from itertools import count
from typing import Any

from harness.subjects.adapter import TIMED, UNWATCHED, VIRTUAL
from harness.subjects.adapter.adapter import JOIN, RECOVER, WrongAdapter, load_adapter, recover
from harness.subjects.adapter.channel import Channel, answer_calls, as_json
from harness.subjects.adapter.clients import Clients
from harness.subjects.adapter.own_hooks import report_of
from harness.support.named import root_of
from knhk_hidden import give_way

SOCKET_SECONDS = 60.0
"""For libraries that set no time-out, so that abandoned calls end at last."""
CALLS_A_COLLECTION = 16
"""In virtual time, garbage is collected only after so many calls.

A collection closes the sockets of abandoned clients, which the server sees.  Python would collect after a number of
allocations, so a run would depend on cached bytecode, and on the releases of Python and of the harness.
"""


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
    gc.freeze()  # no collection looks at what the imports have made
    if VIRTUAL in sys.argv:
        gc.disable()
    calls = count(1)
    channel.send(number, "ok", as_json([*dir(clients.kind), JOIN, *report_of(clients.kind)], ""))

    async def invoke(name: str, action: str, arguments: list[Any], timeout_s: float, key_type: str) -> tuple[str, Any]:
        if VIRTUAL in sys.argv and next(calls) % CALLS_A_COLLECTION == 0:
            gc.collect()
        if action == RECOVER:
            return await recover(adapter, host, asyncio.to_thread)
        return await clients.invoke(name, action, arguments, timeout_s, key_type)

    await answer_calls(channel, invoke, file.name, timed=TIMED in sys.argv)


async def main() -> None:
    channel = await Channel.on(socket.socket(fileno=int(sys.argv[1])))
    socket.setdefaulttimeout(SOCKET_SECONDS)
    await serve(channel)


if __name__ == "__main__":
    asyncio.run(main())
