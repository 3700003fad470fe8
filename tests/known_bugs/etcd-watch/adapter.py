"""etcd as a log, through its JSON gateway.  A log is the history of one key, and an offset is a revision.

As most users of etcd do, each node's application keeps one watch open, and polls are served from what it has delivered.
"""

import json
import socket
import threading
from base64 import b64decode, b64encode
from collections import defaultdict
from contextlib import closing
from http.client import HTTPConnection

from knhk import Refused

FEEDS = {}
"""The open watch of each node.  It is shared by the node's clients, and outlives their time-outs."""


def files(node):
    peer, client = f"http://{node.ip}:2380", f"http://{node.ip}:2379"
    config = {
        "name": node.name,
        "data-dir": "etcd",
        "snapshot-count": 20,
        "election-timeout": 500,
        "initial-cluster": ",".join(f"{member.name}=http://{member.ip}:2380" for member in node.nodes),
        "initial-cluster-token": node.cluster,
        "listen-peer-urls": peer,
        "initial-advertise-peer-urls": peer,
        "listen-client-urls": client,
        "advertise-client-urls": client,
        "enable-grpc-gateway": True,
    }
    return {"etcd.yaml": json.dumps(config)}  # JSON is YAML


def command(node):
    return "etcd etcd.yaml"


def encode(text):
    return b64encode(text.encode()).decode()


def watch(ip, timeout, **keys):
    """Yield the key, revision and value of each event from the first revision on."""
    with closing(HTTPConnection(ip, 2379, timeout=timeout)) as http:
        http.request("POST", "/v3/watch", json.dumps({"create_request": {**keys, "start_revision": 1}}))
        http.sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)  # notices a server that has lost power
        http.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, 2)
        for line in http.getresponse():
            for event in json.loads(line)["result"].get("events", ()):
                pair = event["kv"]
                yield b64decode(pair["key"]).decode(), int(pair["mod_revision"]), int(b64decode(pair["value"]))
    raise ConnectionError("the watch has ended")


class Feed(threading.Thread):
    """Collects the events of all logs, in the order of their arrival, until the connection ends."""

    def __init__(self, ip):
        super().__init__(daemon=True)
        self.ip = ip
        self.logs = defaultdict(list)
        self.start()

    def run(self):
        try:
            for key, revision, value in watch(self.ip, None, key=encode("log/"), range_end=encode("log0")):
                self.logs[key].append([revision, value])
        except Exception as error:  # the next poll starts a new feed
            print(f"watch: {error!r}")


class Client:
    def __init__(self, node):
        self.ip = node.ip
        self.http = HTTPConnection(node.ip, 2379, timeout=5)
        self.http.connect()

    def close(self):
        self.http.close()

    def post(self, route, **body):
        self.http.request("POST", f"/v3/{route}", json.dumps(body))
        answer = json.load(self.http.getresponse())
        if "message" in answer:
            raise RuntimeError(answer["message"])
        return answer

    def send(self, key, value):
        return int(self.post("kv/put", key=encode(f"log/{key}"), value=encode(str(value)))["header"]["revision"])

    def poll(self, key, cursor):
        self.post("kv/range", key=encode("alive"), serializable=True)  # raises if the member does not answer
        if self.ip not in FEEDS or not FEEDS[self.ip].is_alive():
            FEEDS[self.ip] = Feed(self.ip)
        entries = list(FEEDS[self.ip].logs[f"log/{key}"])
        # Skip what the consumer has had, but hide no event that came a second time.
        had, previous = 0, 0
        while had < len(entries) and previous < entries[had][0] < cursor:
            had, previous = had + 1, entries[had][0]
        return entries[had:]

    def read(self, key):
        """Use a watch of its own, up to the key's newest revision."""
        name = encode(f"log/{key}")
        newest = self.post("kv/range", key=name).get("kvs")
        entries = []
        if newest:
            with closing(watch(self.ip, 5, key=name)) as events:
                for _, revision, value in events:
                    entries.append([revision, value])
                    if revision >= int(newest[0]["mod_revision"]):
                        break
        return entries

    def member_names(self):
        return {member["ID"]: member.get("name") for member in self.post("cluster/member/list")["members"]}

    def leader(self):
        return self.member_names().get(self.post("maintenance/status").get("leader"))

    def defragment(self):
        self.post("maintenance/defragment")

    def hand_over(self):
        status = self.post("maintenance/status")
        own = status["header"]["member_id"]
        others = sorted(self.member_names().keys() - {own})
        if status.get("leader") != own or not others:
            raise Refused("not the leader of other nodes")
        self.post("maintenance/transfer-leadership", targetID=others[0])
