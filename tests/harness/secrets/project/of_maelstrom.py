import json
import sys

import talk

talk.chatter()
for line in sys.stdin:
    asked = json.loads(line)
    body = {"type": asked["body"]["type"] + "_ok", "in_reply_to": asked["body"]["msg_id"]}
    if asked["body"]["type"] == "add" and asked["body"]["element"] % 2:
        body |= {"type": "error", "code": 13, "text": str(talk.error())}
    if asked["body"]["type"] == "read":
        body["value"] = talk.secrets()
    print(json.dumps({"src": asked["dest"], "dest": asked["src"], "body": body}), flush=True)
