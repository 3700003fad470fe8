"""Sets in main.go, a small store on hashicorp/raft.  Writes go to the leader, and each node reads its own copy."""

import json
import socket

from knhk import Refused


def command(node):
    return ["raft-kv", node.ip, *(member.ip for member in node.nodes)]


class Client:
    def __init__(self, node):
        self.ip = node.ip
        self.streams = {}
        self.stream_to(node.ip)

    def stream_to(self, ip):
        if ip not in self.streams:
            with socket.create_connection((ip, 7001), timeout=5) as connection:
                self.streams[ip] = connection.makefile("rw")  # the file keeps the socket open
        return self.streams[ip]

    def close(self):
        for stream in self.streams.values():
            stream.close()

    def ask(self, ip, op, **fields):
        stream = self.stream_to(ip)
        print(json.dumps({"op": op, **fields}), file=stream, flush=True)
        answer = json.loads(stream.readline())
        if "error" in answer:
            raise (Refused if answer.get("refused") else RuntimeError)(answer["error"])
        return answer["value"]

    def leader(self):
        return self.ask(self.ip, "leader") or None

    def ready(self):
        return self.leader() is not None

    def add(self, key, value):
        leader = self.leader()
        if leader is None:
            raise Refused("no leader")
        self.ask(leader, "add", key=key, value=value)

    def read(self, key):
        return self.ask(self.ip, "read", key=key)

    def take_snapshot(self):
        self.ask(self.ip, "snapshot")

    def hand_over(self):
        self.ask(self.ip, "transfer")
