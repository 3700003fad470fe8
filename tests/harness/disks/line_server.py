"""A server that runs each line of Python that it gets, among the names of `ways_to_write`.  It is its own adapter."""

import socket
import sys


def init_commands(node):
    """As many syncs as these would not end in time on a slow disk."""
    return ["dd", "if=/dev/zero", "of=set-up", "count=200", "oflag=dsync", "status=none"]


def command(node):
    return [sys.executable, "-S", __file__]


class Client:
    def __init__(self, node):
        self.address = (node.ip, 7000)

    def run(self, key, line):
        with socket.create_connection(self.address, timeout=60) as connection, connection.makefile("rw") as stream:
            print(line, file=stream, flush=True)
            return stream.readline().removesuffix("\n")

    def read(self, key):
        self.run(key, "None")

    def write(self, key, value):
        raise NotImplementedError


def answer_to(line, names):
    statements, _, last = line.rpartition("; ")
    try:
        exec(statements, names)
        return eval(last, names)
    except OSError as error:
        return error.strerror


if __name__ == "__main__":
    import failed_syncs
    import ways_to_write

    names = vars(ways_to_write) | {"failed_syncs": failed_syncs}
    listener = socket.create_server(("", 7000))
    while True:
        with listener.accept()[0] as connection, connection.makefile("rw") as stream:
            print(answer_to(stream.readline(), names), file=stream, flush=True)
