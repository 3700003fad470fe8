"""A journal whose SQLite does not sync its commits."""

SHOWS_LOCAL = "embedded-power-loss.toml"
FINDS = "durability/lost-write"


def plant():
    from knhk_mesh.process.storage import Storage

    open_journal = Storage.__init__

    def without_syncs(self, *arguments, **options):
        open_journal(self, *arguments, **options)
        self._database.execute("PRAGMA wal_checkpoint(TRUNCATE)")  # so that a power loss leaves a whole journal
        self._database.execute("PRAGMA synchronous=NORMAL")

    Storage.__init__ = without_syncs
