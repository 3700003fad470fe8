"""The journal never marks that its newest records are in the WAL, so their loss goes unnoticed."""

SHOWS = "property tests/knhk_mesh/process/test_mesh_lost_files.py"


def plant():
    from knhk_mesh.process.storage import Storage

    append = Storage.append

    def without_the_mark(self, records):
        self._has_marked = True
        append(self, records)

    Storage.append = without_the_mark
