"""Only SQLite's POSIX locks guard a data folder.  They end when the program reads its own files."""

SHOWS = "property tests/knhk_mesh/process/test_storage.py::test_another_process_never_writes_one_journal"


def plant():
    from knhk_mesh.process.folder_lock import FolderLock

    FolderLock.__init__ = lambda self, folder: None
