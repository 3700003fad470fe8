"""sorock, through the JSON port of the server in src/."""

import json
import socket
import uuid
from typing import Any

from knhk import Host, Refused


def command(node: Host) -> list[str]:
    return ["./target/debug/sorock-kv", node.ip, str(node.options.get("snapshot_every", 40))]


def server_id(node: Host) -> str:
    return f"http://{node.ip}:7000"


class Client:
    def __init__(self, node: Host) -> None:
        self.node = node
        self.socket = socket.create_connection((node.ip, 7001), timeout=10)
        self.answers = self.socket.makefile()

    def close(self) -> None:
        self.socket.close()

    def call(self, name: str, **fields: Any) -> Any:
        self.socket.sendall(json.dumps({"call": name, **fields}).encode() + b"\n")
        answer = json.loads(self.answers.readline())
        if "error" in answer:
            # sorock's errors do not say whether the command is in the log, so none of them is a refusal.
            raise RuntimeError(answer["error"])
        return answer["result"]

    def through_log(self, **command: Any) -> Any:
        return self.call("write", command=command, request_id=uuid.uuid4().hex)

    def setup(self) -> None:
        # The first call makes this node a cluster of one.
        for member in [self.node, *self.node.peers]:
            self.add_member(member)

    def read(self, key: str) -> Any:
        if self.node.options.get("queries", False):
            return self.call("read", key=key)
        return self.through_log(op="read", key=key)

    def write(self, key: str, value: Any) -> None:
        self.through_log(op="write", key=key, value=value)

    def cas(self, key: str, old: Any, new: Any) -> None:
        swapped = self.through_log(op="cas", key=key, old=old, new=new)
        if swapped is False:
            raise Refused("another value")

    def add_member(self, node: Host) -> None:
        self.call("add_server", server_id=server_id(node))

    def remove_member(self, node: Host) -> None:
        self.call("remove_server", server_id=server_id(node))

    def take_over(self) -> None:
        self.call("timeout_now")
