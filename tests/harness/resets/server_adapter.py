"""Each node runs the store as a program, and each client asks node 0.  `retry` is "same-id" or "new-id"."""

import json
import socket
import sys
from pathlib import Path
from uuid import uuid4


def command(node):
    return [sys.executable, "-S", Path(__file__).with_name("store.py")]


class Client:
    def __init__(self, node):
        self.node, self.stream = node, None

    def ask(self, key, element):
        id = uuid4().hex
        for _ in range(3):
            if self.stream is None:
                self.stream = socket.create_connection((self.node.nodes[0].ip, 7000), timeout=2).makefile("rwb", 0)
            try:
                self.stream.write(json.dumps([key, element, id]).encode() + b"\n")
                return json.loads(self.stream.readline())
            except ConnectionError:
                self.stream = None
                if self.node.options["retry"] == "new-id":
                    id = uuid4().hex
        raise ConnectionError("no reply")

    def add(self, key, value):
        self.ask(key, value)

    def read(self, key):
        return self.ask(key, None)
