"""A Maelstrom counter that sends its own sum to its peers after each add.  The environment changes its ways."""

import json
import os
import select
import time

REPEATS = "REPEATS" in os.environ
DELAY_S = float(os.environ.get("DELAY_S", "0"))
REFUSES_EVERY = int(os.environ.get("REFUSES_EVERY", "0"))
sums, peers, me = {}, [], ""


def send(dest, **body):
    print(json.dumps({"src": me, "dest": dest, "body": body}), flush=True)


def gossip():
    for peer in peers:
        send(peer, type="sum", sum=sums.get(me, 0))


def messages():
    """With REPEATS, each second brings another round of gossip."""
    unfinished, last_round = b"", time.monotonic()
    while True:
        if select.select([0], [], [], 1)[0]:
            data = os.read(0, 65536)
            if not data:
                return
            *lines, unfinished = (unfinished + data).split(b"\n")
            yield from map(json.loads, lines)
        if REPEATS and time.monotonic() >= last_round + 1:
            last_round = time.monotonic()
            gossip()


for message in messages():
    body, sender = message["body"], message["src"]
    if body["type"] == "sum":
        sums[sender] = max(sums.get(sender, 0), body["sum"])
        continue
    reply = {"type": f"{body['type']}_ok"}
    if body["type"] == "init":
        me = body["node_id"]
        peers = [node for node in body["node_ids"] if node != me]
    elif REFUSES_EVERY and body["msg_id"] % REFUSES_EVERY == 0:
        reply = {"type": "error", "code": 11}
    elif body["type"] == "add":
        sums[me] = sums.get(me, 0) + body["delta"]
        gossip()
    else:
        reply["value"] = sum(sums.values())
    time.sleep(DELAY_S)
    send(sender, in_reply_to=body["msg_id"], **reply)
