"""etcd's watches.  A log is the history of one key, and an offset is a revision."""

import json
from base64 import b64decode
from contextlib import closing
from http.client import HTTPConnection

import adapter
from adapter import command, encoded  # noqa: F401  (the harness calls `command`)

from knhk import Refused


class Client(adapter.Client):
    def ready(self):
        self.post("kv/range", key=encoded("ready"))

    def send(self, key, value):
        return int(self.post("kv/put", key=encoded(f"log/{key}"), value=encoded(value))["header"]["revision"])

    def delete(self, key):
        answer = self.post("kv/deleterange", key=encoded(f"log/{key}"))
        if not answer.get("deleted"):
            raise Refused("the key is absent")
        return int(answer["header"]["revision"])

    def compact(self, key, offset):
        if not self.node.options.get("compaction", True):
            raise Refused("compaction is off")
        try:
            self.post("kv/compaction", revision=offset, physical=True)
        except RuntimeError as error:
            if "has been compacted" in str(error):
                raise Refused("already compacted") from None
            raise

    def poll(self, key, cursor):
        """A watch does not say when it has caught up.  So write a mark, and watch all keys until the mark comes."""
        mark = self.send("mark", 0)
        watch = {"key": "AA==", "range_end": "AA==", "start_revision": max(cursor, 1)}
        entries = []
        with closing(HTTPConnection(self.node.ip, 2379, timeout=5)) as http:
            http.request("POST", "/v3/watch", json.dumps({"create_request": watch}))
            for line in http.getresponse():
                answer = json.loads(line)["result"]
                if "compact_revision" in answer:
                    return entries or {"compacted": int(answer["compact_revision"])}
                for event in answer.get("events", ()):
                    revision = int(event["kv"]["mod_revision"])
                    if event["kv"]["key"] == encoded(f"log/{key}"):
                        deleted = event.get("type") == "DELETE"
                        entries.append([revision, None if deleted else json.loads(b64decode(event["kv"]["value"]))])
                    if revision >= mark:
                        return entries
        raise ConnectionError("the watch has ended")

    def read(self, key):
        compacted = 0
        while isinstance(answer := self.poll(key, compacted), dict):
            compacted = answer["compacted"]
        return {"compacted": compacted, "entries": answer} if compacted else answer
