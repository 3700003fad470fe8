"""Hiqlite, through the small server in server/."""

import json
import socket
from typing import Any

from knhk import Host, Refused

PORT = 7000


def command(node: Host) -> list[str]:
    return ["./server/target/debug/hiqlite-register", f"{node.ip}:{PORT}"]


def environment(node: Host) -> dict[str, str]:
    members = [f"{member.number + 1} {member.ip}:8100 {member.ip}:8200" for member in node.nodes]
    return {
        "HQL_NODE_ID": str(node.number + 1),
        "HQL_NODES": "\n".join(members),
        "HQL_LISTEN_ADDR_API": node.ip,
        "HQL_LISTEN_ADDR_RAFT": node.ip,
        "HQL_DATA_DIR": str(node.data / "hiqlite"),
        "HQL_SECRET_RAFT": f"only-for-a-test-{node.cluster}",
        "HQL_SECRET_API": f"only-for-a-test-{node.cluster}",
        "HQL_LOG_SYNC": "immediate",
        "HQL_LOGS_UNTIL_SNAPSHOT": str(node.options.get("logs_until_snapshot", 40)),
        "HQL_WAL_SIZE": str(node.options.get("wal_size", 16384)),
        "RUST_MIN_STACK": str(32 << 20),  # an unoptimised build overflows the default of 2 MiB
        "LOG_LEVEL": node.options.get("log_level", "error"),
    }


class Client:
    def __init__(self, node: Host) -> None:
        self.node = node
        self.socket = socket.create_connection((node.ip, PORT), timeout=30)
        self.answers = self.socket.makefile("rb")

    def close(self) -> None:
        self.socket.close()

    def call(self, *words: str) -> Any:
        self.socket.sendall(json.dumps(words).encode() + b"\n")
        line = self.answers.readline()
        if not line:
            raise ConnectionError("the server closed the connection")
        answer = json.loads(line)
        if "error" in answer:
            raise RuntimeError(answer["error"])
        return answer["ok"]

    def setup(self) -> bool:
        """Node 1 begins as a cluster of one, so wait until all nodes have joined."""
        if len(self.call("voters")) < len(self.node.nodes):
            return False
        self.call("create")
        return True

    def read(self, key: str) -> Any:
        value = self.call("read", key)
        return None if value is None else json.loads(value)

    def write(self, key: str, value: Any) -> None:
        self.call("write", key, json.dumps(value))

    def cas(self, key: str, old: Any, new: Any) -> None:
        if old is None:
            changed_rows = self.call("insert", key, json.dumps(new))
        else:
            changed_rows = self.call("swap", key, json.dumps(old), json.dumps(new))
        if changed_rows == 0:
            raise Refused("another value")

    def leader(self) -> str | None:
        leader_id = self.call("leader")
        return None if leader_id is None else self.node.nodes[leader_id - 1].name
