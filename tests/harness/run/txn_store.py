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
        self.path, self.commits = node.data / "rows", 0
        self.rows = json.loads(self.path.read_text()) if self.path.exists() else {}
        self.folder = os.open(node.data, os.O_RDONLY)

    def _save(self, rows):
        """A write that fails on a full disk must stay invisible."""
        with self.path.with_name("next").open("w") as file:
            file.write(json.dumps(rows))
            file.flush()
            os.fsync(file.fileno())
        self.path.with_name("next").replace(self.path)
        self.rows = rows
        os.fsync(self.folder)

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
            self._save(self.rows | written)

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
