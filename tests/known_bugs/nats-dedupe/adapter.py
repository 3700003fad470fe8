"""NATS JetStream with "exactly once" publishing: a message has an id, and is sent again until it is acknowledged.

A set is one subject of a replicated stream.  The client speaks the text protocol of NATS itself.
"""

import itertools
import json
import socket
import time
import uuid

ACK_WAIT_S = 2
TRIES = 4
NO_MESSAGE = 10037


def files(node):
    routes = [f"nats://{peer.ip}:6222" for peer in node.peers]
    config = {
        "server_name": node.name,
        "listen": f"{node.ip}:4222",
        "jetstream": {"store_dir": str(node.data), "sync_interval": "always"},
        "cluster": {"name": "test", "listen": f"{node.ip}:6222", "routes": routes},
    }
    return {"nats.conf": json.dumps(config, indent=1)}


def command(node):
    return "nats-server --config nats.conf"


class ApiError(Exception):
    def __init__(self, error):
        super().__init__(error.get("description"))
        self.code = error.get("err_code")


class Connection:
    def __init__(self, ip):
        self.socket = socket.create_connection((ip, 4222), timeout=5)
        self.buffer = b""
        self.prefix, self.numbers = f"_INBOX.{uuid.uuid4().hex}", itertools.count()
        options = json.dumps({"verbose": False, "headers": True, "no_responders": True})
        self.socket.sendall(f"CONNECT {options}\r\nSUB {self.prefix}.* 1\r\n".encode())

    def new_inbox(self):
        return f"{self.prefix}.{next(self.numbers)}"

    def next_message(self, deadline):
        """Return the words of the message's first line, and its body.  A time-out loses no bytes."""
        while True:
            line, found, rest = self.buffer.partition(b"\r\n")
            if found:
                words = line.decode().split()
                if words[0] not in ("MSG", "HMSG"):
                    self.buffer = rest
                    if words[0] == "PING":
                        self.socket.sendall(b"PONG\r\n")
                    continue
                size = int(words[-1])
                if len(rest) >= size + 2:
                    self.buffer = rest[size + 2 :]
                    return words, rest[int(words[-2]) if words[0] == "HMSG" else 0 : size]
            self.socket.settimeout(max(deadline - time.monotonic(), 0.001))
            data = self.socket.recv(65536)
            if not data:
                raise ConnectionError("the server has closed the connection")
            self.buffer += data

    def request(self, subject, body="", message_id=None):
        inbox, deadline = self.new_inbox(), time.monotonic() + ACK_WAIT_S
        if message_id:
            header = f"NATS/1.0\r\nNats-Msg-Id: {message_id}\r\n\r\n"
            text = f"HPUB {subject} {inbox} {len(header)} {len(header) + len(body)}\r\n{header}{body}\r\n"
        else:
            text = f"PUB {subject} {inbox} {len(body)}\r\n{body}\r\n"
        self.socket.sendall(text.encode())
        while True:
            words, data = self.next_message(deadline)
            if words[1] == inbox:  # anything else is a late answer
                break
        answer = json.loads(data) if data else {"error": {"description": "no responders"}}
        if "error" in answer:
            raise ApiError(answer["error"])
        return answer


class Client:
    def __init__(self, node):
        self.node = node
        self.nats = Connection(node.ip)

    def close(self):
        self.nats.socket.close()

    def api(self, route, **body):
        return self.nats.request(f"$JS.API.{route}", json.dumps(body) if body else "")

    def setup(self):
        self.api("STREAM.CREATE.sets", name="sets", subjects=["sets.>"], num_replicas=len(self.node.nodes))

    def ready(self):
        group = self.api("STREAM.INFO.sets")["cluster"]
        return "leader" in group and all(replica["current"] for replica in group.get("replicas", ()))

    def leader(self):
        return self.api("STREAM.INFO.sets")["cluster"].get("leader")

    def add(self, key, value):
        """Retries are safe, because the stream drops a second message with the same id."""
        for _ in range(TRIES):
            try:
                ack = self.nats.request(f"sets.{key}", str(value), message_id=f"{key}-{value}")
            except TimeoutError:
                continue
            except ApiError:
                time.sleep(0.5)
                continue
            if ack.get("duplicate"):
                print(f"{key} {value}: a duplicate of message {ack['seq']}")
            return
        raise TimeoutError("no acknowledgement")

    def read(self, key):
        """Consume the subject up to the leader's last message."""
        subject = f"sets.{key}"
        try:
            last = self.api("STREAM.MSG.GET.sets", last_by_subj=subject)["message"]["seq"]
        except ApiError as error:
            if error.code == NO_MESSAGE:
                return []
            raise
        config = {"filter_subject": subject, "ack_policy": "none", "mem_storage": True, "num_replicas": 1}
        config["inactive_threshold"] = 2 * 10**9
        name = self.api("CONSUMER.CREATE.sets", stream_name="sets", config=config)["name"]
        batch = json.dumps({"batch": 100_000, "expires": 2 * 10**9})
        pull = f"PUB $JS.API.CONSUMER.MSG.NEXT.sets.{name} {self.nats.new_inbox()} {len(batch)}\r\n{batch}\r\n"
        self.nats.socket.sendall(pull.encode())
        elements, deadline = [], time.monotonic() + ACK_WAIT_S
        while True:
            words, data = self.nats.next_message(deadline)
            # The reply subject is $JS.ACK.stream.consumer.deliveries.stream_seq.consumer_seq.time.pending
            fields = words[3].split(".")
            if fields[:4] != ["$JS", "ACK", "sets", name]:
                continue
            elements.append(int(data))
            if int(fields[6]) != len(elements):
                raise ConnectionError("a message was dropped on its way to the client")
            if int(fields[5]) >= last:
                return elements

    def step_down(self):
        self.api("STREAM.LEADER.STEPDOWN.sets")
