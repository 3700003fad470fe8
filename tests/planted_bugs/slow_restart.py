"""A node that has a journal needs ten more seconds to start."""

SHOWS_LOCAL = "kills.toml"
FINDS = "availability/slow-start"


def plant():
    import time

    from knhk_mesh.process.storage import Storage

    open_storage = Storage.__init__

    def slowly(self, directory, **options):
        if any(directory.glob("*.*")):
            time.sleep(10)
        open_storage(self, directory, **options)

    Storage.__init__ = slowly
