"""One Maelstrom node with its data in memory.  The argument names a bug that needs Maelstrom's inputs, or is "none"."""

import json
import sys
from collections import defaultdict
from operator import itemgetter

BUG = sys.argv[1]
ONE_OFFSET = {"first-offset": itemgetter(0), "last-offset": itemgetter(-1), "least-offset": min, "greatest-offset": max}
data, logs, commits, seen = {}, defaultdict(list), {}, set()


class Refused(Exception):
    pass


def is_taken_for_a_repeat(value):
    is_repeat = BUG == "ignores-repeats" and value in seen
    seen.add(value)
    return is_repeat


def broadcast(message):
    if message or BUG != "zero-is-nothing":
        logs["all"].append(message)


def add(delta):
    if not delta and BUG == "zero-is-nothing":
        sys.exit("the delta is missing")
    data["total"] = data.get("total", 0) + delta


def read(key=None):
    if key is None:
        return {"value": data["total"]} if "total" in data else {"messages": logs["all"]}
    if key not in data or (BUG == "zero-is-nothing" and not data[key]):
        raise Refused(20)
    return {"value": data[key]}


def write(key, value):
    if not is_taken_for_a_repeat((key, value)):
        data[key] = value


def cas(key, to, **old):
    if read(key)["value"] != old["from"]:
        raise Refused(22)
    data[key] = to


def txn(txn):
    for step in txn:
        function, key, value = step
        if function == "r":
            step[2] = list(logs[key])
        elif (key or BUG != "zero-is-nothing") and not is_taken_for_a_repeat(value):
            logs[key].append(value)
    return {"txn": txn}


def send(key, msg):
    if not is_taken_for_a_repeat(msg):
        logs[key].append(msg)
    return {"offset": max(0, len(logs[key]) - 1)}


def poll(offsets):
    if BUG in ONE_OFFSET and offsets:
        offsets = dict.fromkeys(offsets, ONE_OFFSET[BUG](list(offsets.values())))
    if BUG == "needs-a-key" and not offsets:
        sys.exit("a poll has no key")
    pages = {key: list(enumerate(logs[key]))[cursor:] for key, cursor in offsets.items()}
    if BUG == "last-key-only":
        return {"msgs": dict(list(pages.items())[-1:])}
    if BUG == "none":  # a correct reply may be short: this one has at most two entries, of one log
        return {"msgs": dict([(key, page[:2]) for key, page in pages.items() if page][:1])}
    return {"msgs": pages}


def commit_offsets(offsets):
    commits.update(dict.fromkeys(offsets, max(offsets.values())) if BUG == "one-commit" else offsets)


def list_committed_offsets(keys):
    return {"offsets": {key: commits[key] for key in keys if key in commits}}


for line in sys.stdin:
    message = json.loads(line)
    fields = message["body"]
    type, msg_id = fields.pop("type"), fields.pop("msg_id")
    try:
        result = None if type in ("init", "topology") else globals()[type](**fields)
        reply = {"type": f"{type}_ok", **(result or {})}
    except Refused as refusal:
        reply = {"type": "error", "code": refusal.args[0]}
    body = reply | {"in_reply_to": msg_id}
    print(json.dumps({"src": message["dest"], "dest": message["src"], "body": body}), flush=True)
