"""The adapter of `stores.py` as a server."""

import json
import socket
import sys
from pathlib import Path


def command(node):
    return [sys.executable, "-S", str(Path(__file__).with_name("stores.py")), node.options["store"]]


class Client:
    def __init__(self, node):
        self.address = (node.ip, 7000)

    def _ask(self, request):
        with socket.socket(type=socket.SOCK_DGRAM) as connection:
            connection.settimeout(0.2)
            connection.sendto(request.encode(), self.address)
            return connection.recv(1 << 16)

    def add(self, key, value):
        self._ask(str(value))

    def read(self, key):
        return json.loads(self._ask(""))
