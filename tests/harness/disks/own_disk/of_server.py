import json
import socket
import sys
from pathlib import Path


def command(node):
    return [sys.executable, "-S", __file__, node.ip]


class Client:
    def __init__(self, node):
        self.ip = node.ip

    def add(self, key, value):
        self.call("add", key, value)

    def read(self, key):
        return self.call("read", key)

    def call(self, *request):
        with socket.create_connection((self.ip, 7000), 5) as connection:
            connection.sendall(json.dumps(request).encode() + b"\n")
            return json.loads(connection.makefile().readline())


if __name__ == "__main__":
    from contextlib import suppress

    from notes import Notes

    notes = Notes(Path.cwd())
    with socket.create_server((sys.argv[1], 7000)) as listener:
        while True:
            with listener.accept()[0] as connection, suppress(OSError, ValueError):
                action, *arguments = json.loads(connection.makefile().readline())
                connection.sendall(json.dumps(getattr(notes, action)(*arguments)).encode() + b"\n")
