"""One thread that looks at all running checks of this process, at short intervals.

Theory of operation.  To start and join a thread takes as long as the check of a short history.  So the first check
starts the thread, and later ones only add themselves to its set.  The thread ends when no check has run for a whole
interval.  It is no `threading.Thread`, so a user's test that counts threads after a check does not find it.

The lock guards the set, and is held during each look.  So a look never comes after `remove` has returned.
"""

from __future__ import annotations

import _thread
import os
import time
from collections.abc import Callable

LOOK_EVERY_S = 0.02


class Watch:
    """`look` returns whether it wants to be called again.  It is first called after one or two intervals."""

    def __init__(self, look: Callable[[], bool]) -> None:
        self.look = look
        self.is_wanted = True
        self.is_new = True


class _Watcher:
    def __init__(self) -> None:
        self.forget_all()

    def forget_all(self) -> None:
        """For a forked child, which has none of its parent's threads."""
        self._lock = _thread.allocate_lock()
        self._watches: set[Watch] = set()
        self._has_thread = False
        self._was_used = False

    def add(self, watch: Watch) -> None:
        with self._lock:
            self._watches.add(watch)
            self._was_used = True
            if not self._has_thread:
                _thread.start_new_thread(self._run, ())
                self._has_thread = True

    def remove(self, watch: Watch) -> None:
        with self._lock:
            self._watches.discard(watch)

    def _run(self) -> None:
        while True:
            time.sleep(LOOK_EVERY_S)
            with self._lock:
                self._has_thread = False  # also if a look fails, so that the next check starts a new thread
                if not self._watches and not self._was_used:
                    return
                self._look_at_all()
                self._has_thread, self._was_used = True, False

    def _look_at_all(self) -> None:
        for watch in list(self._watches):
            if watch.is_new:  # most checks end before their second interval, and a look takes calls of the system
                watch.is_new = False
            elif not watch.is_wanted or not watch.look():
                self._watches.remove(watch)


WATCHER = _Watcher()
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=WATCHER.forget_all)
