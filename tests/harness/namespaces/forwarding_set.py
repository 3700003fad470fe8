"""A correct set on node 0, and its adapter.  Other nodes forward each request, and may half-close after it."""

import json
import socket
import sys

PORT = 701


def ask(host, request, *, half_close=False):
    with socket.create_connection((host, PORT), 10) as connection, connection.makefile() as replies:
        connection.sendall(f"{json.dumps(request)}\n".encode())
        if half_close:
            connection.shutdown(socket.SHUT_WR)
        return json.loads(replies.readline() or "null")


def command(node):
    return [sys.executable, "-I", "-S", __file__, str(node.number), node.options["half_closes"]]


class Client:
    def __init__(self, node):
        self._ip = node.ip

    def add(self, key, value):
        self._ask("add", value)

    def read(self, key):
        return self._ask("read")

    def _ask(self, *request):
        if (elements := ask(self._ip, request)) is None:
            raise ConnectionError("node 0 has not replied")
        return elements


def serve(number, half_closes):
    elements, listener = [], socket.create_server(("", PORT))
    while True:
        connection, (caller, _) = listener.accept()
        with connection, connection.makefile() as requests:
            try:
                action, *values = request = json.loads(requests.readline())
                if number == "0":
                    elements += values
                    if action == half_closes and caller != connection.getsockname()[0]:
                        requests.read()
                else:
                    elements = ask("n0", request, half_close=action == half_closes)
                connection.sendall(f"{json.dumps(elements)}\n".encode())
            except (OSError, ValueError):
                continue


if __name__ == "__main__":
    serve(*sys.argv[1:])
