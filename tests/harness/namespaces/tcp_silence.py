"""Measures how long TCP stays silent after a fault of the switch: `python tcp_silence.py FAULT_SECONDS WAIT_SECONDS`.

`tcp_rto_max_ms` stays unset, as before Linux 6.15.  All cases run at once, each on its own two nodes.  The output has
the seconds from the end of the fault until the awaited event, or null if it did not come.
"""

import asyncio
import json
import socket
import struct
import sys
import time
from contextlib import asynccontextmanager, suppress

from faults.kinds.cut import Cut
from faults.kinds.link import Link
from faults.switch import address, ports
from faults.switch.switch import Switch

PORT = 7000
TURN_S = 0.05
BURST = bytes(range(256)) * 50


class Pair:
    """A client's node and a server's node."""

    def __init__(self, switch, number, fault_s):
        self.switch, self.fault_s = switch, fault_s
        self.loop = asyncio.get_running_loop()
        self.client_node, self.server_node = self.forth = (2 * number, 2 * number + 1)
        self.back = self.forth[::-1]
        self.partition = Cut(links=(self.forth, self.back))
        for node in self.forth:
            switch.add(node, "")
        switch.route([(*self.forth, self.server_node), (*self.back, self.client_node)])
        with ports.inside(switch.ports[self.client_node].namespace):
            self.client = socket.socket()
        with ports.inside(switch.ports[self.server_node].namespace):
            has_ipv6 = socket.has_dualstack_ipv6()  # servers in Go and Java listen so
            family = socket.AF_INET6 if has_ipv6 else socket.AF_INET
            self.listener = socket.create_server(("", PORT), family=family, dualstack_ipv6=has_ipv6)
        self.client.setblocking(False)
        self.listener.setblocking(False)

    def dial(self, port=PORT):
        self.client.connect_ex((address(self.server_node), port))

    async def accept(self):
        self.server, _ = await self.loop.sock_accept(self.listener)

    async def connect(self, port=PORT):
        self.dial(port)
        await self.accept()

    @asynccontextmanager
    async def under(self, fault, share=1.0):
        self.switch.apply(str(self.forth), fault)
        yield
        await asyncio.sleep(share * self.fault_s)
        self.switch.lift(str(self.forth), fault)

    async def receive(self, end, expected):
        received = b""
        while len(received) < len(expected):
            piece = await self.loop.sock_recv(end, 1 << 20)
            assert piece
            received += piece
        assert received == expected

    async def any_news(self, end):
        with suppress(ConnectionError):
            await self.loop.sock_recv(end, 1)


async def request(pair):
    await pair.connect()
    async with pair.under(pair.partition):
        pair.client.send(BURST)
    return pair.receive(pair.server, BURST)


async def reply(pair):
    await pair.connect()
    async with pair.under(pair.partition):
        pair.server.send(b"odd")
    return pair.receive(pair.client, b"odd")


async def request_of_a_proxy(pair):
    port = PORT
    with suppress(OSError):  # without nftables, it is a plain request
        chain = f"type nat hook output priority -100; tcp dport {PORT + 1} dnat to {address(pair.server_node)}:{PORT};"
        pair.switch.nft(pair.client_node, f"table ip proxy {{ chain turn {{ {chain} }}; }}\n")
        port = PORT + 1
    await pair.connect(port)
    async with pair.under(pair.partition):
        pair.client.send(BURST)
    return pair.receive(pair.server, BURST)


async def loss(pair):
    await pair.connect()
    async with pair.under(Link(links=(pair.forth,), loss=1.0)):
        pair.client.send(BURST)
    return pair.receive(pair.server, BURST)


async def lost_acknowledgements(pair):
    await pair.connect()
    async with pair.under(Cut(links=(pair.back,))):
        sent = pair.client.send(bytes(100_000))
    return pair.receive(pair.server, bytes(sent))


async def second_partition(pair):
    """The sender takes the first partition for one long round trip, so its own first time-out is long afterwards."""
    await pair.connect()
    async with pair.under(Cut(links=(pair.back,))):
        pair.client.send(BURST)
    await asyncio.sleep(1.5)
    async with pair.under(pair.partition, share=0.02):
        pair.client.send(BURST)
    return pair.receive(pair.server, 2 * BURST)


async def connect(pair):
    async with pair.under(pair.partition):
        pair.dial()
    return pair.accept()


async def end_of_handshake(pair):
    pair.dial()
    pair.switch.take(pair.client_node)
    async with pair.under(Cut(links=(pair.forth,))):
        pass
    return pair.accept()


async def close(pair):
    await pair.connect()
    async with pair.under(pair.partition):
        pair.client.shutdown(socket.SHUT_WR)
    return pair.any_news(pair.server)


async def zero_window(pair):
    pair.listener.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
    await pair.connect()
    sent = pair.client.send(bytes(30_000))
    await asyncio.sleep(pair.fault_s)
    async with pair.under(pair.partition, share=0.02):
        read = len(pair.server.recv(sent))
    return pair.receive(pair.server, bytes(sent - read))


async def power_loss_of_receiver(pair):
    await pair.connect()
    pair.switch.silence(pair.server_node, True)
    pair.server.close()
    pair.client.send(b"request")
    await asyncio.sleep(pair.fault_s)
    pair.switch.silence(pair.server_node, False)
    return pair.any_news(pair.client)


async def sender_timed_out(pair):
    await pair.connect()
    pair.client.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, 500)
    async with pair.under(pair.partition):
        pair.client.send(b"request")
    return pair.any_news(pair.server)


async def sender_aborted(pair):
    await pair.connect()
    pair.client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    async with pair.under(pair.partition):
        pair.client.send(b"request")
        pair.client.close()
    return pair.any_news(pair.server)


async def lasting_loss(pair):
    await pair.connect()
    pair.switch.apply("lasting", Link(links=(pair.forth,), loss=1.0))
    async with pair.under(pair.partition):
        pair.client.send(b"request")
    return pair.any_news(pair.server)


RESUMING = (
    request,
    reply,
    request_of_a_proxy,
    loss,
    lost_acknowledgements,
    second_partition,
    connect,
    end_of_handshake,
    close,
    zero_window,
    power_loss_of_receiver,
)
SILENT = (sender_timed_out, sender_aborted, lasting_loss)


async def silence_s(case, pair, wait_s):
    """The wait counts turns of the switch, so the time in which a busy machine does not run it is not counted."""
    awaited = asyncio.create_task(await case(pair))
    healed = time.monotonic()
    for _ in range(round(wait_s / TURN_S)):
        await asyncio.sleep(TURN_S)
        if awaited.done():
            awaited.result()
            return round(time.monotonic() - healed, 2)
    return None


async def measure(fault_s, wait_s):
    cases = RESUMING + SILENT
    switch = Switch(2 * len(cases), 0, [], None)
    pairs = {case: Pair(switch, number, fault_s) for number, case in enumerate(cases)}
    for descriptor, take in switch.readers().items():
        asyncio.get_running_loop().add_reader(descriptor, take)
    tasks = {case.__name__: asyncio.create_task(silence_s(case, pair, wait_s)) for case, pair in pairs.items()}
    while not all(task.done() for task in tasks.values()):
        switch.deliver(time.monotonic_ns())
        await asyncio.sleep(TURN_S)
    return {name: task.result() for name, task in tasks.items()}


if __name__ == "__main__":
    ports.SETTINGS.pop(ports.RTO_MAX, None)
    ports.isolate()
    print(json.dumps(asyncio.run(measure(*map(float, sys.argv[1:])))))
