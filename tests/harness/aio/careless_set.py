"""A replicated set in one file, which is replaced or, with the option `journal`, extended.  `bug` plants a bug.

Each node numbers its snapshots, and a peer skips a snapshot whose number is not above the last one from that node.
"""

import asyncio
import json
import os
import time
from contextlib import closing, suppress
from pathlib import Path

PORT = 7000


class Sets:
    def __init__(self, node):
        self.node, self.bug = node, node.options.get("bug", "")
        self.directory = os.open(node.data, os.O_RDONLY)
        os.fsync(self.directory)  # a killed process may have left a rename
        self.pairs, self.version, self.seen = [], 0, {}
        self.journal = node.options.get("journal") and Path("set").open("ab", buffering=0)  # noqa: SIM115
        if self.journal:
            os.fsync(self.journal)
        for line in Path("set").read_bytes().splitlines() if Path("set").exists() else ():
            with suppress(ValueError):
                self.version, pairs = json.loads(line)
                self.pairs += map(tuple, pairs)

    def store(self, pairs):
        new = [pair for pair in map(tuple, pairs) if pair not in self.pairs]
        if new:
            version = time.monotonic() if self.bug == "stored-clock" else self.version + 1
            self.append([version, new]) if self.journal else self.replace([version, self.pairs + new])
            self.pairs, self.version = self.pairs + new, version

    def replace(self, record):
        with Path("new").open("w") as file:
            json.dump(record, file)
            file.flush()
            os.fsync(file)
        Path("new").replace("set")
        if self.bug != "no-directory-sync":
            os.fsync(self.directory)

    def append(self, record):
        # A record whose sync has failed may turn into zeros.  They must not join the line before or after them.
        self.journal.write(b"\n" + json.dumps(record).encode() + b"\n")
        try:
            os.fsync(self.journal)
        except OSError:
            if self.bug == "retries-sync":
                os.fsync(self.journal)
            elif self.bug != "ignores-sync":
                raise

    def add(self, key, value):
        self.store([(key, value)])

    def read(self, key):
        return list({value for name, value in self.pairs if name == key})

    async def answer(self, reader, writer):
        writer.write(json.dumps([time.monotonic(), self.version, self.pairs]).encode())
        writer.close()

    async def fetch(self, ip):
        reader, writer = await asyncio.open_connection(ip, PORT)
        with closing(writer):
            sent, version, pairs = json.loads(await reader.read())
        is_stale = self.bug == "clock-of-peer" and time.monotonic() - sent > 5
        if version > self.seen.get(ip, 0) and not is_stale:
            self.store(pairs)
            self.seen[ip] = version

    async def pull(self, ip):
        while True:
            await asyncio.sleep(0.3)
            with suppress(OSError, ValueError):
                await asyncio.wait_for(self.fetch(ip), 1)


async def start(node):
    sets = Sets(node)
    sets.server = await asyncio.start_server(sets.answer, node.ip, PORT)
    sets.tasks = [asyncio.create_task(sets.pull(peer.ip)) for peer in node.peers]
    return sets
