"""Node 1 tries one thing again and again, in one long blocking call.  "ok" is logged whenever the thing has worked.

Node 0 is a set without faults, and the other end of the calls.  The option `probe` names the thing, and `way` says
where the loop runs: in a "callback" of the event loop, in a "thread", or in a "process" of its own.
"""

import asyncio
import os
import socket
import socketserver
import sys
import threading
import time
from contextlib import suppress

TICK_S, TICKS = 0.04, 70
PORT = 7000


class Probes:
    def __init__(self, data, peer):
        self.path, self.peer = f"{data}/file", peer
        self.clock_lead = time.time() - time.monotonic()

    def runs(self):
        return True

    def clock(self):
        return abs(time.time() - time.monotonic() - self.clock_lead) < 1

    def write(self, flags=0):
        begun = time.monotonic()
        with os.fdopen(os.open(self.path, os.O_WRONLY | os.O_CREAT | flags), "wb", buffering=0) as file:
            file.write(b"x")
            os.fsync(file.fileno())
        return time.monotonic() - begun < TICK_S

    def synced_write(self):
        return self.write(os.O_SYNC)

    def lookup(self):
        return socket.gethostbyname(self.peer)

    def datagram(self):
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as link:
            link.sendto(b"ok", (self.peer, PORT))  # node 0 logs it

    def call(self):
        with socket.create_connection((self.peer, PORT), timeout=TICK_S) as link:
            link.sendall(b"GET / HTTP/1.1\r\nHost: store\r\n\r\n")
            return link.recv(100).startswith(b"HTTP/1.1 200")

    def two_calls(self):
        """After a reset, calls are spared for 50 ms.  So one of two calls that are further apart is hit."""
        first = self.call()
        time.sleep(0.055)
        return first and self.call()


def tick(probe, data, peer):
    works = getattr(Probes(data, peer), probe)
    for _ in range(TICKS):
        with suppress(OSError):
            if works():
                print("ok", flush=True)
        time.sleep(TICK_S)


ANSWER = b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n"


class Store(asyncio.Protocol):
    def __init__(self):
        self.values = []

    def connection_made(self, transport):
        self.transport = transport

    def data_received(self, data):
        self.transport.write(ANSWER)

    def datagram_received(self, data, sender):
        print("ok")

    def add(self, key, value):
        self.values.append(value)

    def read(self, key):
        return self.values


async def start(node):
    loop = asyncio.get_running_loop()
    arguments = (node.options["probe"], str(node.data), node.nodes[0].name)
    if node.number == 0:
        await loop.create_server(Store, node.ip, PORT)
        await loop.create_datagram_endpoint(Store, (node.ip, PORT))
    elif node.options["way"] == "thread":
        threading.Thread(target=tick, args=arguments, daemon=True).start()
    else:
        loop.call_later(TICK_S, tick, *arguments)
    return Store()


class Calls(socketserver.BaseRequestHandler):
    values = []  # noqa: RUF012

    def handle(self):
        verb, *words = self.request.recv(100).decode().split()
        if verb == "add":
            self.values += words
        self.request.sendall(ANSWER if verb == "GET" else " ".join(["=", *self.values]).encode())


def serve():
    datagrams = socketserver.UDPServer(("", PORT), lambda *_: print("ok", flush=True))
    threading.Thread(target=datagrams.serve_forever, args=[None]).start()
    socketserver.ThreadingTCPServer(("", PORT), Calls).serve_forever(None)


if __name__ == "__main__":
    if sys.argv[1] == "0":
        serve()
    tick(*sys.argv[2:])
    time.sleep(3600)
