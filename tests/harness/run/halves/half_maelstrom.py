"""The same set as a Maelstrom program."""

import json
import sys

HALF = "half \ud83d of a pair"
way, elements, adds = sys.argv[1], [], 0

for line in sys.stdin:
    message = json.loads(line)
    body = message["body"]
    reply = {"type": f"{body['type']}_ok", "in_reply_to": body["msg_id"]}
    if body["type"] == "init" and way == "start":
        raise ValueError(HALF)
    if body["type"] == "read":
        reply["value"] = [*elements, HALF] if way == "value" else elements
    if body["type"] == "add":
        adds += 1
        if way == "exception":
            raise ValueError(HALF)
        if way == "error" and adds == 1:
            reply |= {"type": "error", "code": 11, "text": HALF}
        else:
            elements.append(body["element"])
    print(json.dumps({"src": message["dest"], "dest": message["src"], "body": reply}), flush=True)
