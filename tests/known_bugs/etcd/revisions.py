"""etcd as logs, whose offsets are revisions.  Unlike the example of watches, a poll writes nothing."""

import json
from base64 import b64decode
from contextlib import closing
from http.client import HTTPConnection

from docs.examples.etcd import adapter
from docs.examples.etcd.adapter import encoded
from knhk import Refused

FIRST_REVISION = 2
"""An empty store has revision 1."""


def command(node):
    """With the small limits, a run of a few seconds has snapshots, and compactions in several batches."""
    return f"{adapter.command(node)} --snapshot-count 20 --experimental-compaction-batch-limit 4"


class Client(adapter.Client):
    def revision_of(self, route, **body):
        return int(self.post(route, **body)["header"]["revision"])

    def ready(self):
        self.post("kv/range", key=encoded("any"))

    def send(self, key, value):
        return self.revision_of("kv/put", key=encoded(key), value=encoded(value))

    def delete(self, key):
        answer = self.post("kv/deleterange", key=encoded(key))
        if not answer.get("deleted"):
            raise Refused("the key is absent")
        return int(answer["header"]["revision"])

    def compact(self, key, offset):
        try:
            self.post("kv/compaction", revision=offset, physical=True)
        except RuntimeError as error:
            if "has been compacted" in str(error):
                raise Refused("already compacted") from None
            raise

    def compact_history(self):
        self.compact(None, self.revision_of("kv/range", key=encoded("any")))

    def read(self, key):
        return self.poll(key, 0)

    def poll(self, key, cursor):
        newest = self.revision_of("kv/range", key=encoded("any"))
        wanted = first = max(cursor, FIRST_REVISION)
        while isinstance(events := self.watch(first, newest), int):
            first = events + 1
        entries = [[revision, value] for revision, name, value in events if name == encoded(key)]
        return {"compacted": first, "entries": entries} if first > wanted else entries

    def watch(self, first, last):
        """Return the events of all keys up to the revision `last`, or the revision of a compaction that has taken some.

        The watch begins one revision early.  Otherwise etcd's bug 18089 could skip a delete at `first`.
        """
        events = []
        if first > last:
            return events
        request = {"key": "AA==", "range_end": "AA==", "start_revision": first - 1}
        with closing(HTTPConnection(self.node.ip, 2379, timeout=5)) as http:
            http.request("POST", "/v3/watch", json.dumps({"create_request": request}))
            for line in http.getresponse():
                answer = json.loads(line)["result"]
                if "compact_revision" in answer:
                    return int(answer["compact_revision"])
                events += [event for event in map(unpacked, answer.get("events", ())) if event[0] >= first]
                if events and events[-1][0] >= last:
                    return events
        raise ConnectionError("the watch has ended")


def unpacked(event):
    pair = event["kv"]
    value = None if event.get("type") == "DELETE" else json.loads(b64decode(pair["value"]))
    return int(pair["mod_revision"]), pair["key"], value
