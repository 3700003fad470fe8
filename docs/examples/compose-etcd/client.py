"""The registers of etcd, through its JSON gateway.  ../etcd/adapter.py also has `cas` and `leader`."""

import json
from base64 import b64decode, b64encode
from http.client import HTTPConnection

from knhk import http_request


def encoded(value):
    return b64encode(json.dumps(value).encode()).decode()


class Client:
    def __init__(self, node):
        self.http = HTTPConnection(node.ip, 2379, timeout=5)
        self.http.connect()

    def post(self, route, **body):
        return http_request(self.http, "POST", f"/v3/kv/{route}", json.dumps(body)).json()

    def read(self, key):
        found = self.post("range", key=encoded(key)).get("kvs")
        return json.loads(b64decode(found[0]["value"])) if found else None

    def write(self, key, value):
        self.post("put", key=encoded(key), value=encoded(value))
