"""Adapters that need no system of `program/`.  Each has fooled a sweep by something other than its requests."""

from verdicts.program.defects import STRUCK

SQLITE = f"""\
import sqlite3


class Sets:
    def __init__(self, node):
        self.db = sqlite3.connect(node.data / "sets.db", isolation_level=None)
        self.db.execute("pragma journal_mode = wal")
        self.db.execute("pragma synchronous = " + ("full" if node.options["syncs"] else "off"))
        self.db.execute("create table if not exists sets (key, value, primary key (key, value))")
        self.db.execute("pragma wal_checkpoint(truncate)")
        if not node.options["syncs"]:
            print({STRUCK!r}, flush=True)

    def add(self, key, value):
        self.db.execute("insert or ignore into sets values (?, ?)", (key, value))

    def read(self, key):
        return [value for value, in self.db.execute("select value from sets where key = ?", (key,))]


async def start(node):
    return Sets(node)
"""

COUNTER = f"""\
from program.journal import Journal


class Counters:
    def __init__(self, node):
        self.journal, self.totals = Journal(node.data / "journal"), dict()
        records = self.journal.recovered[:-1]  # the known bug: a restart forgets an increment
        if node.options["doubles"] and records:
            print({STRUCK!r})
            records *= 2
        for key, amount in records:
            self.totals[key] = self.read(key) + amount

    def increment(self, key, amount):
        self.journal.add(key, amount)
        self.journal.save()
        self.totals[key] = self.read(key) + amount

    def read(self, key):
        return self.totals.get(key, 0)


async def start(node):
    return Counters(node)
"""

UNSIGNED = f"""\
import asyncio
import json
from contextlib import suppress

from program.journal import Journal
from program.network import spawn


class Sets:
    \"""Each node sends all its elements to each other one, and believes whatever it gets.\"""

    def __init__(self, node):
        self.node, self.journal = node, Journal(node.data / "journal")
        self.elements = set(map(tuple, self.journal.recovered))
        print({STRUCK!r})

    def merge(self, elements):
        for element in set(map(tuple, elements)) - self.elements:
            self.journal.add(*element)
            self.elements.add(element)
        self.journal.save()

    async def receive(self, reader, writer):
        with suppress(OSError, ValueError, TypeError):
            self.merge(json.loads(await reader.read()))
        writer.close()

    async def gossip(self, peer):
        while True:
            await asyncio.sleep(0.5)
            with suppress(OSError):
                _, writer = await asyncio.wait_for(asyncio.open_connection(peer.ip, 7000), 1)
                writer.write(json.dumps(sorted(self.elements)).encode())
                writer.close()

    def add(self, key, value):
        self.merge([(key, value)])

    def read(self, key):
        return [value for its_key, value in self.elements if its_key == key]


async def start(node):
    sets = Sets(node)
    sets.server = await asyncio.start_server(sets.receive, node.ip, 7000)
    for peer in node.peers:
        spawn(sets.gossip(peer))
    return sets
"""

PRIMARY = """\
import knhk
from program.journal import Journal


class Replica:
    \"""Node 0 has all data, and always leads.  The others refuse.  No method of an operator does anything.\"""

    def __init__(self, node):
        self.node, self.journal = node, Journal(node.data / "journal")
        self.records = list(self.journal.recovered)

    def add(self, key, value):
        self.read(key)
        self.journal.add(key, value)
        self.journal.save()
        self.records.append((key, value))

    def publish(self, key, value):
        self.add(key, value)

    def read(self, key):
        if self.node.number:
            raise knhk.Refused("not the primary")
        return list(dict.fromkeys(value for its_key, value in self.records if its_key == key))

    def leader(self):
        return self.node.nodes[0].ip

    def step_down(self):
        pass
$hooks

async def start(node):
    return Replica(node)


def operations(shares, random, values):
    for value in values:
        yield "publish", value
        yield "read", None


def invents_nothing(evidence):
    published = set(op.value for op in evidence.ops("publish"))
    for read in evidence.ops("read", outcome="ok"):
        if not published.issuperset(read.result):
            yield knhk.Anomaly("invented", "nobody has published this", [read.number])


FEED = knhk.Workload(type="feed", operations=operations, final_reads=["read"], checker=invents_nothing)
"""

MEMBER_HOOKS = f"""
    def add_member(self, node):
        pass

    def remove_member(self, node):
        print({STRUCK!r})

    def members(self):
        return [node.ip for node in self.node.nodes]
"""
