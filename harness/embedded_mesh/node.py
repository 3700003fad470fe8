"""The program under test: one `Mesh`, and a method for each action.  It uses only the public API of the mesh.

In a cluster of four or more nodes, the first four vote.  The nodes know each other by name, and not by address.

What an operator would keep outside the data directory lies in the shared directory: a copy of each node's key, and
the voters with which the node starts.  So a wiped node has lost its journal, and is still the same member.
"""

from __future__ import annotations

import asyncio
import json
import os
import shutil
from collections import defaultdict
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import knhk_mesh
from harness.embedded_mesh.steps import first_voters
from harness.subjects.adapter.adapter import Host, Refused

PORT = 7001
SECRET = "7d1c52e09b4a8f63c0e5a917b2d84f36"  # only for these tests
WAIT_S = 7.0
"""After this time the program gives up a wait for the peers.  It is less than the timeout of the clients."""
WATCH_LOOKS, WATCH_LOOK_S = 20, 0.05
"""A watcher gets so many turns to show a change.  A pause of the node uses up only one of them."""
STORED_AS = {"batched-set": "orset", "stable-set": "gset", "waited-set": "gset"}
"""The mesh's type for the objects of our own workloads."""
BATCHED_AS = STORED_AS["batched-set"]


def make_keys(hosts: list[Host]) -> None:
    for host in hosts:
        knhk_mesh.node_id(host.shared / host.name)


@contextmanager
def refusals() -> Iterator[None]:
    """Tell the harness that nothing was written, if the mesh says so."""
    try:
        yield
    except knhk_mesh.Refused as error:
        raise Refused(f"{type(error).__name__}: {error}") from error


class Node:
    """The actions name nodes by their numbers, because the checkers know no keys."""

    def __init__(self, host: Host) -> None:
        self._host = host
        self._ids = [knhk_mesh.node_id(host.shared / other.name) for other in host.nodes]
        self._roster_file = host.shared / f"{host.name}.roster.json"
        self._watched: defaultdict[str, set[Any]] = defaultdict(set)
        self._watchers: dict[str, asyncio.Task[None]] = {}

    # Start, and the operator's actions

    async def start(self) -> None:
        host = self._host
        for key in (host.shared / host.name).iterdir():
            if not (host.data / key.name).exists():
                _copy_durably(key, host.data / key.name)
        await self._start_mesh(self._kept_roster())

    def _kept_roster(self) -> dict[str, Any]:
        if self._roster_file.exists():
            return dict(json.loads(self._roster_file.read_text()))
        return {"voters": first_voters(len(self._ids)), "epoch": 1}

    async def _start_mesh(self, roster: dict[str, Any]) -> None:
        host = self._host
        voters = roster["voters"] if host.number in roster["voters"] else []
        self._mesh = knhk_mesh.Mesh(
            listen=f"0.0.0.0:{PORT}",
            advertise=f"{host.name}:{PORT}",
            seeds=[f"{seed.name}:{PORT}" for seed in host.seeds],
            data=host.data,
            secret=SECRET,
            transport=host.options["transport"],
            voters=[self._ids[voter] for voter in voters],
            epoch=roster["epoch"] if voters else 1,
        )
        await self._mesh.start()

    async def restart_with(self, roster: dict[str, Any]) -> None:
        """Restart the mesh with these `voters` and this `epoch`.  If it refuses them, go back to the former ones."""
        await self._mesh.stop()
        try:
            await self._start_mesh(roster)
        except knhk_mesh.ConfigError as error:
            await self._start_mesh(self._kept_roster())
            raise Refused(f"ConfigError: {error}") from error
        self._roster_file.write_text(json.dumps(roster))

    async def status(self) -> dict[str, Any]:
        with refusals():
            return {
                "state": self._mesh.partition().state,
                "voting": self._mesh.voting(),
                "voting_peers": self._numbers([peer.id for peer in self._mesh.peers() if peer.votes]),
            }

    def _numbers(self, ids: list[str]) -> list[int]:
        return sorted(map(self._ids.index, ids))

    # The CRDT types

    async def _change(self, key: str, key_type: str, action: str, value: Any = None) -> None:
        with refusals():
            await self._mesh.write(key, STORED_AS.get(key_type, key_type), action, value)

    async def read(self, key: str, key_type: str) -> Any:
        with refusals():
            return await self._mesh.read(key, STORED_AS.get(key_type, key_type))

    async def add(self, key: str, value: Any, key_type: str) -> None:
        await self._change(key, key_type, "add", value)

    async def remove(self, key: str, value: Any, key_type: str) -> None:
        await self._change(key, key_type, "remove", value)

    async def increment(self, key: str, amount: int, key_type: str) -> None:
        await self._change(key, key_type, "increment", amount)

    async def decrement(self, key: str, amount: int, key_type: str) -> None:
        await self._change(key, key_type, "decrement", amount)

    async def write(self, key: str, value: Any, key_type: str) -> None:
        await self._change(key, key_type, "write", value)

    async def enable(self, key: str, key_type: str) -> None:
        await self._change(key, key_type, "enable")

    async def disable(self, key: str, key_type: str) -> None:
        await self._change(key, key_type, "disable")

    async def update(self, key: str, value: list[Any], key_type: str) -> None:
        await self._change(key, key_type, "update", value)

    # stable.py

    async def add_stable(self, key: str, element: int) -> None:
        with refusals():
            await self._mesh.write(key, "gset", "add", element, stable=True)

    async def read_quorum(self, key: str) -> Any:
        with refusals():
            return await self._mesh.read(key, "gset", quorum=True)

    # waits.py

    async def replicate(self, key: str) -> dict[str, Any]:
        with refusals():
            async with asyncio.timeout(WAIT_S):
                skipped = await self._mesh.wait_until_replicated()
            return self._left_out(skipped)

    async def catch_up(self, key: str) -> dict[str, Any]:
        with refusals():
            async with asyncio.timeout(WAIT_S):
                skipped = await self._mesh.wait_until_caught_up()
            return {**self._left_out(skipped), "elements": await self._mesh.read(key, "gset")}

    def _left_out(self, skipped: list[str]) -> dict[str, list[int]]:
        known = {self._mesh.id, *(peer.id for peer in self._mesh.peers())}
        unknown = [member for member in self._ids if member not in known]
        skipped = [member for member in skipped if member in self._ids]  # a seed without an id is among the unknown
        return {"skipped": self._numbers(skipped), "unknown": self._numbers(unknown)}

    # batches.py

    async def add_batch(self, key: str, number: int) -> None:
        draft = f"draft {number}"
        batch = [
            (key, BATCHED_AS, "add", number),
            (key, BATCHED_AS, "add", draft),
            (f"{key}/copy", BATCHED_AS, "add", number),
            (key, BATCHED_AS, "remove", draft),
        ]
        with refusals():
            await self._mesh.write_batch(batch)

    async def read_both(self, key: str) -> list[Any]:
        """Read the set, its copy, and the set again."""
        with refusals():
            return [await self._mesh.read(name, BATCHED_AS) for name in (key, f"{key}/copy", key)]

    async def watch(self, key: str) -> list[Any]:
        """Return each element that `Mesh.watch` has yielded so far.  The watcher first gets time to overtake a read."""
        with refusals():
            present = set(await self._mesh.read(key, BATCHED_AS))
        if key not in self._watchers or self._watchers[key].done():
            self._watchers[key] = asyncio.create_task(self._follow(key))
        for _ in range(WATCH_LOOKS):
            if present <= self._watched[key]:
                break
            await asyncio.sleep(WATCH_LOOK_S)
        return sorted(self._watched[key], key=str)

    async def _follow(self, key: str) -> None:
        async for value in self._mesh.watch(key, BATCHED_AS):
            self._watched[key].update(value)


def _copy_durably(source: Path, target: Path) -> None:
    """The copy appears whole or not at all, also after a kill or a power loss."""
    draft = target.with_name("draft")
    shutil.copy(source, draft)
    with draft.open("rb") as file:
        os.fsync(file.fileno())
    draft.rename(target)
    directory = os.open(target.parent, os.O_RDONLY)
    try:
        os.fsync(directory)
    finally:
        os.close(directory)
