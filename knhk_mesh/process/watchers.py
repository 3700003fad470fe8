"""Wakes the tasks that wait for a change of one object, or of the partition state.

A commit wakes only the watchers of the objects that it changes.  So an idle watcher costs nothing.
"""

from __future__ import annotations

import asyncio
from typing import Literal
from weakref import WeakValueDictionary

from knhk_mesh.effects import Event
from knhk_mesh.ledger.log import CommitLog
from knhk_mesh.ledger.state import ObjectKey

Topic = ObjectKey | Literal["state"]


class Watchers:
    """The watchers of the node with this `log`.  A topic is forgotten when no task waits for it."""

    def __init__(self, log: CommitLog) -> None:
        self._log = log
        self._changes: WeakValueDictionary[Topic, asyncio.Event] = WeakValueDictionary()

    def next_change(self, topic: Topic) -> asyncio.Event:
        """An event that is set when the topic may have changed, or when the node ends."""
        return self._changes.setdefault(topic, asyncio.Event())

    def follow(self, event: Event) -> None:
        """Call this with each event of the node."""
        if not self._changes:
            return
        if event.name == "state":
            self._wake("state")
        elif event.name == "committed":
            self._wake_objects_of(event.data["id"])
        elif event.name == "accepted":
            for commit_id in event.data["ids"]:
                self._wake_objects_of(commit_id)

    def wake_all(self) -> None:
        for topic in list(self._changes):
            self._wake(topic)

    def _wake_objects_of(self, commit_id: str) -> None:
        for operation in self._log.held[bytes.fromhex(commit_id)].operations:
            self._wake((operation.type, operation.object))

    def _wake(self, topic: Topic) -> None:
        if (change := self._changes.pop(topic, None)) is not None:
            change.set()
