"""A checkout in three roles: a desk takes orders, a clerk fetches them, and a bank books them.

The clerk retries a booking whose connection was reset.  With the option `keyed`, it sends the order's id, by which the
bank books each order once.  Nobody has a timeout, so a partition only delays a call.  With `udp`, the same calls are
datagrams, which are sent again until they are answered.
"""

import asyncio
import json
from collections import defaultdict
from contextlib import suppress
from uuid import uuid4

PORT = 7100


class Server(asyncio.DatagramProtocol):
    def answer(self, line):
        method, *arguments = json.loads(line)
        return json.dumps(getattr(self, method)(*arguments)).encode() + b"\n"

    async def serve(self, reader, writer):
        with suppress(ConnectionError, EOFError):
            writer.write(self.answer(await reader.readuntil()))
        writer.close()

    def connection_made(self, transport):
        self.transport = transport

    def datagram_received(self, data, address):
        self.transport.sendto(self.answer(data), address)


class Answer(asyncio.DatagramProtocol):
    def __init__(self):
        self.lines = asyncio.Queue()

    def datagram_received(self, data, address):
        self.lines.put_nowait(data)


async def over_tcp(address, line):
    reader, writer = await asyncio.open_connection(*address)
    try:
        writer.write(line)
        return await reader.readuntil()
    finally:
        writer.close()


async def over_udp(address, line):
    transport, answer = await asyncio.get_running_loop().create_datagram_endpoint(Answer, remote_addr=address)
    try:
        transport.sendto(line)
        return await asyncio.wait_for(answer.lines.get(), 2)
    finally:
        transport.close()


async def call(node, role, *request):
    send = over_udp if node.options.get("udp") else over_tcp
    while True:
        with suppress(OSError, EOFError):
            return json.loads(await send((node.of_role(role)[0].ip, PORT), json.dumps(request).encode() + b"\n"))
        await asyncio.sleep(0.1)


class Bank(Server):
    def __init__(self):
        self.totals, self.booked = defaultdict(int), set()

    def book(self, orders):
        for id, account, amount in orders:
            if id is None or id not in self.booked:
                self.booked.add(id)
                self.totals[account] += amount

    def total(self, account):
        return self.totals[account]


class Desk(Server):
    def __init__(self, node):
        self.node, self.orders = node, []

    def since(self, position):
        return self.orders[position : position + 20]

    async def increment(self, account, amount):
        self.orders.append((uuid4().hex, account, amount))

    async def read(self, account):
        return await call(self.node, "bank", "total", account)


class Clerk:
    def __init__(self, node):
        self.task = asyncio.create_task(self.work(node))

    async def work(self, node):
        position = 0
        while True:
            orders = await call(node, "desk", "since", position)
            position += len(orders)
            if not node.options["keyed"]:
                orders = [(None, account, amount) for _, account, amount in orders]
            await (call(node, "bank", "book", orders) if orders else asyncio.sleep(0.2))


async def start(node):
    if node.role == "clerk":
        return Clerk(node)
    server = Desk(node) if node.role == "desk" else Bank()
    if node.options.get("udp"):
        await asyncio.get_running_loop().create_datagram_endpoint(lambda: server, (node.ip, PORT))
    else:
        server.listener = await asyncio.start_server(server.serve, node.ip, PORT)
    return server
