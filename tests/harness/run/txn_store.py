"""An adapter for the simulator: one node with a small transactional store.  The option `bug` plants an isolation bug.

The correct store is optimistic.  A transaction reads a snapshot, and commits only if no key that it used has changed.
"""

import asyncio
import json
import os
import random

from knhk import Refused


class Store:
    def __init__(self, node):
        self.bug = node.options.get("bug", "")
        self.unwritten = [] if node.options.get("lists", True) else None
        self.rows, self.commits = {}, 0
        path = node.data / "journal"
        for line in path.read_text().split("\n")[:-1] if path.exists() else ():
            self.rows.update(json.loads(line))
        with (node.data / "next").open("w") as file:  # a torn last line must not stay in the journal
            self._sync(file, self.rows)
        (node.data / "next").replace(path)
        os.fsync(os.open(node.data, os.O_RDONLY))
        self.journal = path.open("a")

    def _sync(self, file, rows):
        file.write(json.dumps(rows) + "\n")
        file.flush()
        os.fsync(file.fileno())

    async def txn(self, steps):
        snapshot, written, done = dict(self.rows), {}, []
        for function, key, value in steps:
            await asyncio.sleep(random.random() / 200)
            old = written.get(str(key), (self.rows if self.bug == "read-committed" else snapshot).get(str(key)))
            if function != "r":
                written[str(key)] = [*(old or []), value] if function == "append" else value
            done.append([function, key, (self.unwritten if old is None else old) if function == "r" else value])
            if self.bug == "dirty-write" and function != "r":
                self.rows[str(key)] = snapshot[str(key)] = written[str(key)]
        used = written if self.bug in ("write-skew", "read-committed") else [str(key) for _, key, _ in steps]
        self._commit(snapshot, used, written)
        return done

    def _commit(self, snapshot, used, written):
        if self.bug != "no-conflicts" and any(self.rows.get(key) != snapshot.get(key) for key in used):
            raise Refused("conflict")
        self.commits += bool(written)
        if written and not (self.bug == "dropped-commit" and self.commits % 20 == 0):
            self.rows.update(written)
            self._sync(self.journal, written)

    async def transfer(self, bank, transfer):
        snapshot, written = dict(self.rows), {}
        for end, sign in (("from", -1), ("to", 1)):
            await asyncio.sleep(random.random() / 200)
            key = f"{bank}/{transfer[end]}"
            written[key] = snapshot.get(key, 0) + sign * transfer["amount"]
        self._commit(snapshot, written, written)

    async def read(self, bank):
        return {key.partition("/")[2]: balance for key, balance in self.rows.items() if key.startswith(f"{bank}/")}


async def start(node):
    return Store(node)
