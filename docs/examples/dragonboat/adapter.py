"""Dragonboat, through the server in main.go."""

import json
import socket
from typing import Any

from knhk import Host, Refused

CLIENT_PORT = 6000
RAFT_PORT = 7000


def replica_of(node: Host) -> int:
    """A replaced member needs a new id and a new address. The id modulo 10 names the node."""
    file = node.shared / node.name
    return int(file.read_text()) if file.exists() else node.number + 1


def command(node: Host) -> str:
    replica = replica_of(node)
    founders = ",".join(f"{each.ip}:{RAFT_PORT + each.number + 1}" for each in node.nodes) if replica < 10 else ""
    return f"""./dbkv -replica {replica} -raft {node.ip}:{RAFT_PORT + replica} -listen {node.ip}:{CLIENT_PORT}
        -founders={founders} -logdb {node.options.get("logdb", "tan")}"""


class Client:
    def __init__(self, node: Host) -> None:
        self.node = node
        self.socket = socket.create_connection((node.ip, CLIENT_PORT), timeout=8)
        self.answers = self.socket.makefile("rb")

    def close(self) -> None:
        self.answers.close()
        self.socket.close()

    def call(self, op: str, **fields: Any) -> Any:
        self.socket.sendall(json.dumps({"op": op, **fields}).encode())
        answer = json.loads(self.answers.readline())
        if "error" in answer:
            raise RuntimeError(answer["error"])
        return answer["value"]

    def read(self, key: str) -> Any:
        return self.call("read", key=key)

    def write(self, key: str, value: Any) -> None:
        self.call("write", key=key, value=value)

    def cas(self, key: str, old: Any, new: Any) -> None:
        if not self.call("cas", key=key, old=old, value=new):
            raise Refused("another value")

    def leader(self) -> str | None:
        replica = self.call("leader")
        return self.node.nodes[replica % 10 - 1].name if replica else None

    def snapshot(self) -> None:
        self.call("snapshot")

    def take_lead(self) -> None:
        self.call("lead", replica=replica_of(self.node))

    def remove_member(self, node: Host) -> None:
        for replica in map(int, self.call("members")["Nodes"]):
            if replica % 10 == node.number + 1:
                self.call("remove", replica=replica)

    def add_member(self, node: Host) -> None:
        members = self.call("members")
        replica = node.number + 1
        while str(replica) in members["Removed"]:
            replica += 10
        if str(replica) not in members["Nodes"]:
            self.call("admit", replica=replica, address=f"{node.ip}:{RAFT_PORT + replica}")
        (node.shared / node.name).write_text(str(replica))
