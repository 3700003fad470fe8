"""At its first write, a node does one of `ways_to_write`.  This is an asyncio program, and as a program a server."""

import socket
import sys

import ways_to_write


class Actions:
    def __init__(self, way):
        self.ways = [way]

    def add(self, key, value):
        if self.ways:
            ways_to_write.begin(self.ways.pop())

    def read(self, key):
        return []


async def start(node):
    return Actions(node.options["way"])


if __name__ == "__main__":
    actions = Actions(sys.argv[1])
    listener = socket.socket(type=socket.SOCK_DGRAM)
    listener.bind(("", 7000))
    while True:
        request, client = listener.recvfrom(100)
        if request:
            actions.add("", request)
        listener.sendto(b"[]", client)
