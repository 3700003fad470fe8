"""One Redis that syncs its append-only file before each answer.  A set is a list, so that a doubled write shows."""

import socket
import time

CONFIG = """\
bind {ip}
protected-mode no
save ""
appendonly yes
appendfsync always
aof-load-truncated yes
auto-aof-rewrite-min-size 2kb
"""


def files(node):
    return {"redis.conf": CONFIG.format(ip=node.ip)}  # only the test's own network reaches this address


def command(node):
    return "redis-server redis.conf"


class Client:
    def __init__(self, node):
        with socket.create_connection((node.ip, 6379), timeout=5) as connection:
            self.stream = connection.makefile("rwb")  # the file keeps the socket open

    def close(self):
        self.stream.close()

    def call(self, *words):
        words = [str(word).encode() for word in words]
        self.stream.write(b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(w), w) for w in words))
        self.stream.flush()
        return self.reply()

    def reply(self):
        """Parse one value of the protocol RESP2."""
        line = self.stream.readline().decode()
        if not line.endswith("\r\n"):
            raise ConnectionError("the server has closed the connection")
        kind, text = line[0], line[1:-2]
        if kind == "-":
            raise RuntimeError(text)
        if kind == "*":
            return [self.reply() for _ in range(int(text))]
        if kind == "$":
            data = self.stream.read(int(text) + 2)
            if len(data) < int(text) + 2:
                raise ConnectionError("the server has closed the connection")
            return data[:-2].decode()
        return text

    def add(self, key, value):
        self.call("RPUSH", key, value)

    def read(self, key):
        return [int(element) for element in self.call("LRANGE", key, 0, -1)]

    def rewrite_log(self):
        self.call("BGREWRITEAOF")
        while "aof_rewrite_in_progress:1" in self.call("INFO", "persistence"):
            time.sleep(0.01)

    def save(self):
        self.call("SAVE")
