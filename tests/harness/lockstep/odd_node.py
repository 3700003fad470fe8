"""A broadcast that keeps its set in lin-kv if the first argument is "stored", and otherwise tells each peer once.

Any other argument is a way to go wrong, mostly at the first broadcast.
"""

import json
import os
import sys
import time
from pathlib import Path
from threading import Thread

WAY = sys.argv[1]
name, peers, messages = "", [], set()


def send(dest, **body):
    print(json.dumps({"src": name, "dest": dest, "body": body}), flush=True)


def go_wrong():
    if WAY == "ends":
        sys.exit("the disk is on fire")
    elif WAY == "chatters":
        print("got a broadcast", flush=True)
    elif WAY == "misaddresses":
        send("n99", type="gossip")
    elif WAY == "endless-line":
        while True:
            os.write(1, b"x" * 65536)
    elif WAY == "spins":
        Path("/proc/self/comm").write_text("spinning")
        while True:
            pass
    elif WAY == "escapes":  # the supervisor refuses an exec in a second thread
        Thread(target=os.execv, args=("/bin/true", ["true"])).start()
    elif WAY == "storms":
        send(peers[0], type="storm", number=0)
    elif WAY == "leaks":  # the time of a file stands for anything real that a program can see
        send(peers[0], type="fact", size=Path().stat().st_mtime_ns)
    elif WAY == "logs":
        print("x" * 2_000_000, file=sys.stderr)
    elif WAY == "large":
        send(peers[0], type="large", padding="x" * 300_000)
    elif WAY == "stored":
        send("lin-kv", type="write", key="last", value=max(messages), msg_id=1)


def describe_life():
    files = [file.name for file in Path().iterdir()]
    facts = {"pid": os.getpid(), "directory": str(Path.cwd()), "files": files, "variables": sorted(os.environ)}
    print(json.dumps(facts | {"clock": time.time()}), file=sys.stderr)
    Path("left-behind").touch()


if WAY == "mute":
    time.sleep(1000)
for line in sys.stdin:
    message = json.loads(line)
    body, fields = message["body"], {}
    if body["type"] == "init":
        name = body["node_id"]
        peers = [peer for peer in body["node_ids"] if peer != name]
        describe_life()
    elif body["type"] == "read":
        fields = {"messages": sorted(messages)}
        print(f"read at {time.time():.0f}", file=sys.stderr)
    elif body["type"] == "broadcast":
        messages.add(body["message"])
        for peer in peers if WAY not in ("leaks", "stored") else ():
            send(peer, type="gossip", message=body["message"])
        go_wrong()
    elif body["type"] == "gossip":
        messages.add(body["message"])
    elif body["type"] == "large":
        print(f"got {len(body['padding'])} bytes", file=sys.stderr)
    elif body["type"] == "storm":
        send(message["src"], **body)
        send(message["src"], **body)
    if "msg_id" in body and "in_reply_to" not in body:
        send(message["src"], type=body["type"] + "_ok", in_reply_to=body["msg_id"], **fields)
