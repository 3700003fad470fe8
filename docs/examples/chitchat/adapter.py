"""The keys and members of chitchat, through the line protocol of src/main.rs."""

import socket

from knhk import Host

PORT = 7000


def command(node: Host) -> list[str]:
    seeds = [f"{seed.ip}:{PORT}" for seed in node.seeds]
    grace_s = str(node.options["tombstone_grace_s"])
    return ["./target/debug/chitchat-server", node.name, f"{node.ip}:{PORT}", node.cluster, grace_s, *seeds]


class Client:
    def __init__(self, node: Host) -> None:
        self.socket = socket.create_connection((node.ip, PORT), timeout=10)
        self.replies = self.socket.makefile("rb")

    def call(self, *words: str) -> str:
        self.socket.sendall(" ".join(words).encode() + b"\n")
        reply = self.replies.readline().decode()
        if not (reply.startswith("+") and reply.endswith("\n")):
            raise ConnectionError(f"bad reply: {reply[:40]!r}")
        return reply[1:-1]

    def set(self, key: str, value: str) -> None:
        self.call("set", key, value)

    def delete(self, key: str) -> None:
        self.call("delete", key)

    def read(self, key: str) -> str | None:
        return self.call("read", key) or None

    def members(self) -> list[str]:
        return sorted(set(self.call("members").split()))

    def close(self) -> None:
        self.replies.close()
        self.socket.close()
