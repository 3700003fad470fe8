"""Node 0 stores a set on its disk.  The other nodes call it by its name, in the way that `variant` says."""

import asyncio
import json
import socket
import struct
import sys
import time
from contextlib import closing, suppress
from pathlib import Path

PORT = 7000
CACHED_S = 30
TYPE_A, TYPE_AAAA = 1, 28


class Store:
    def __init__(self, folder):
        self.folder = folder

    async def ask(self, key, value):
        path = self.folder / key
        path.touch()
        if value is not None:
            with path.open("a") as file:
                print(value, file=file)
        return [int(word) for word in path.read_text().split()]


async def ask_over_tcp(name):
    """Send two queries at once, as glibc does, but split within the first length.  Only DNS is asked."""
    reader, writer = await asyncio.open_connection(Path("/etc/resolv.conf").read_text().split()[1], 53)
    with closing(writer):
        data = b""
        for type in (TYPE_AAAA, TYPE_A):
            query = struct.pack(f"!6H{len(name) + 1}pxHH", type, 0x100, 1, 0, 0, 0, name.encode(), type, 1)
            data += len(query).to_bytes(2) + query
        writer.write(data[:1])
        await asyncio.sleep(0.001)
        writer.write(data[1:])
        writer.write_eof()
        for _ in range(2):
            answer = await reader.readexactly(int.from_bytes(await reader.readexactly(2)))
            if int.from_bytes(answer[:2]) == TYPE_A and not answer[3] & 15:
                return socket.inet_ntoa(answer[-4:])
    raise OSError("the lookup has failed")


class Caller:
    def __init__(self, store, variant):
        self.store, self.variant = store, variant
        self.ip = socket.gethostbyname(store)  # like many servers, it cannot start without that
        self.expires = time.monotonic() + CACHED_S
        self.has_given_up = False

    async def address(self):
        if self.has_given_up:
            raise OSError("there is no store")
        if self.variant == "keeps-address" or (self.variant == "caches" and time.monotonic() < self.expires):
            return self.ip
        if self.variant == "over-tcp":
            return await ask_over_tcp(self.store)
        try:
            found = await asyncio.get_running_loop().getaddrinfo(self.store, PORT, family=socket.AF_INET)
        except socket.gaierror as error:
            self.has_given_up = self.variant == "gives-up" and error.errno == socket.EAI_NONAME
            raise
        return found[0][4][0]

    async def ask(self, key, value):
        reader, writer = await asyncio.open_connection(await self.address(), PORT)
        with closing(writer):
            writer.write(f"{json.dumps([key, value])}\n".encode())
            return json.loads(await reader.readline())


class Node:
    def __init__(self, folder, store, variant):
        self.ask = (Caller(store, variant) if store else Store(folder)).ask

    async def listen(self, folder):
        self.server = await asyncio.start_server(self.answer, (folder / "listen").read_text(), PORT)
        return self

    async def answer(self, reader, writer):
        with closing(writer), suppress(OSError, ValueError):
            elements = await self.ask(*json.loads(await reader.readline()))
            writer.write(f"{json.dumps(elements)}\n".encode())

    async def add(self, key, value):
        await self.ask(key, value)

    async def read(self, key):
        return await self.ask(key, None)


def arguments(node):
    variant, store = node.options["variant"], node.nodes[0]
    if node == store:
        return "", variant
    if variant == "other-spelling":
        return f"{store.name.upper()}.", variant
    is_by_address = variant == "by-address" or (variant == "mixed" and node.number == 2)
    return store.ip if is_by_address else store.name, variant


async def main():
    node = await Node(Path(), *sys.argv[1:]).listen(Path())
    await node.server.serve_forever()


if __name__ == "__main__":
    asyncio.run(main())
