"""A replicated set.  Clients speak lines over TCP, and nodes repeat all their elements to each other over UDP.

It runs as `tiny_server.py WAY PEER...`.  The way "unsynced" never syncs its journal, and "alone" tells no peer.
"watches-clock" ends when its clock jumps.
"panics" logs much after a restart, and then ends as a program in Go does.
"""

import json
import os
import socket
import sys
import threading
import time
from pathlib import Path

way, *peers = sys.argv[1:]
elements = set(Path("journal").read_text().replace("\0", "").splitlines())  # a failed sync can leave zeros
journal = os.open("journal", os.O_WRONLY | os.O_APPEND)
udp = socket.socket(type=socket.SOCK_DGRAM)
udp.bind(("", 7001))


def sync():
    try:
        os.fdatasync(journal)
    except OSError:
        os._exit(1)


def add(element):
    os.write(journal, f"{element}\n".encode())
    if way != "unsynced":
        sync()
    if way == "logs":
        print("x" * 2_000_000, file=sys.stderr)
    elements.add(element)


def serve(connection):
    with connection, connection.makefile("rw") as stream:
        for line in stream:
            if line.strip():
                add(line.strip())
            print(json.dumps(sorted(elements)), file=stream, flush=True)


def gossip():
    while way != "alone":
        time.sleep(0.1)
        for peer in peers:
            udp.sendto(json.dumps(sorted(elements)).encode(), (peer, 7001))


def hear():
    while True:
        for element in json.loads(udp.recvfrom(1 << 16)[0]):
            if element not in elements:
                add(element)


def watch_clock():
    offset = time.time() - time.monotonic()
    while abs(time.time() - time.monotonic() - offset) < 1:
        time.sleep(0.05)
    os._exit(9)


while way == "only-syncs":
    sync()
if way == "watches-clock":
    threading.Thread(target=watch_clock).start()
if way == "ends" or (way == "sometimes-ends" and os.urandom(1)[0] < 64):
    sys.exit("the port is on fire")
if way == "panics" and elements:
    print("".join(f"replaying entry {number}\n" for number in range(3000)), end="")
    print("panic: <b>the journal</b> is too long\n" + "created by main\n" * 1500, end="", flush=True)
    os._exit(2)
seen = {"name": socket.gethostname(), "user": os.getuid(), "stat": Path("/proc/self/stat").read_text()}
print(json.dumps(seen), flush=True)
threading.Thread(target=gossip).start()
threading.Thread(target=hear).start()
listener = socket.create_server(("", 7000))
while True:
    threading.Thread(target=serve, args=(listener.accept()[0],)).start()
