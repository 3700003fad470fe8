"""The thread that writes the journal, so that the node does not wait for the disk.

All records that arrive during a sync are written together in the next transaction (group commit).
"""

from __future__ import annotations

import queue
import threading
from collections.abc import Callable

from knhk_mesh.effects import Persist
from knhk_mesh.process.storage import Storage

BATCH_MAX = 1024


class JournalWriter:
    """Appends the records of Persist effects to `storage`, in order.

    The thread calls `durable(token)` when everything up to that token is durable.  It calls `failed(error)` once if the
    disk fails (StorageError) or a bug ends the thread.  After that nothing is written.  Its last call is `ended()`.
    """

    def __init__(
        self,
        storage: Storage,
        *,
        durable: Callable[[int], None],
        failed: Callable[[Exception], None],
        ended: Callable[[], None] = lambda: None,
    ) -> None:
        self._storage = storage
        self._durable = durable
        self._failed = failed
        self._ended = ended
        self._queue: queue.SimpleQueue[Persist | None] = queue.SimpleQueue()
        self._thread = threading.Thread(target=self._run, name="journal", daemon=True)
        self._thread.start()

    def write(self, persist: Persist) -> None:
        """Queue `persist`.  The node limits how many wait, because it holds back the effects that depend on them."""
        self._queue.put(persist)

    def finish(self) -> None:
        """Let the thread end when it has written everything in the queue.  Does not wait for that."""
        self._queue.put(None)

    def close(self) -> None:
        """Write everything in the queue, then close the storage."""
        self.finish()
        self._thread.join()
        self._storage.close()

    def _run(self) -> None:
        try:
            self._write_batches()
        finally:
            self._ended()

    def _write_batches(self) -> None:
        while True:
            batch, last = self._next_batch()
            if batch:
                try:
                    self._storage.append(record for persist in batch for record in persist.records)
                except Exception as error:  # if the thread ended silently, the node would never answer again
                    self._failed(error)
                    return
                self._durable(batch[-1].token)
            if last:
                return

    def _next_batch(self) -> tuple[list[Persist], bool]:
        """The next Persist effects to write together, and whether they are the last.  The last list may be empty."""
        batch: list[Persist] = []
        one = self._queue.get()
        while one is not None:
            batch.append(one)
            if len(batch) == BATCH_MAX:
                return batch, False
            try:
                one = self._queue.get_nowait()
            except queue.Empty:
                return batch, False
        return batch, True
