"""The files of a disk that native code writes, such as SQLite's.  No undo log has these writes.

A power loss spares such a file, and keeps all names, because native code also syncs directories unseen.  The other
files lose their unsynced writes.  A real disk can end up so, since a kernel may write back any file at any time.  So a
failure after such a power loss is a bug of the program.

A valid run shows less.  Its power loss counts only if the serving program has changed other files, and no native one.
Even then its data may lie in a spared file, so a sweep tests durability on real nodes.
"""

from __future__ import annotations

from harness.backends.simulator.undo_logs.unsynced import Unsynced


class NativeFiles:
    def __init__(self) -> None:
        self.names: set[str] = set()
        self.records: set[Unsynced] = set()
        self.may_sync_any = False
        """Whether native code may have synced any file.  No log can then be trusted."""
        self.is_serving = False
        """Whether the node's present life has become ready."""
        self._may_hold_data = False
        self._others_hold_data = False

    @property
    def leave_data_untested(self) -> bool:
        return self.may_sync_any or self._may_hold_data or not self._others_hold_data

    def note_write(self, name: str, record: Unsynced) -> None:
        self.names.add(name)
        self.records.add(record)
        self._may_hold_data |= self.is_serving

    def note_map(self, name: str, record: Unsynced) -> None:
        """A write through a memory map may come at any time, and leave no trace."""
        self.note_write(name, record)
        self._may_hold_data = True

    def note_own_write(self, record: Unsynced) -> None:
        """Call this for each change by Python's file calls."""
        self._others_hold_data |= self.is_serving and record not in self.records
