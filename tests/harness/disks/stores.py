"""Sets of numbers on one disk: correct ones, and each with one mistake that ext4 punishes.

This file is the adapter of an asyncio program.  As a program it is a server, and `store_server.py` is its adapter.
"""

import fcntl
import os
import socket
import sys
from pathlib import Path

PAGE = 4096
FS_IOC_SETFLAGS = 0x40086602


def sync_directory():
    directory = os.open(".", os.O_RDONLY)
    os.fsync(directory)
    os.close(directory)


class Snapshots:
    """Each add writes a file with all numbers."""

    def __init__(self):
        self.numbers = list(map(int, self.newest().split()))

    def newest(self):
        return Path("set").read_text() if Path("set").exists() else ""

    def add(self, key, number):
        with Path("draft").open("w") as draft:
            print(*self.numbers, number, file=draft, flush=True)
            self.publish(draft)
        self.numbers.append(number)

    def publish(self, draft):
        os.fsync(draft)
        Path("draft").replace("set")
        sync_directory()

    def read(self, key):
        return list(self.numbers)


class InMemory(Snapshots):
    def add(self, key, number):
        self.numbers.append(number)


class SyncsDataAfterTheRename(Snapshots):
    def publish(self, draft):
        os.fsync(draft)
        Path("draft").replace("set")
        os.fdatasync(draft)


class RenamesWithoutASync(Snapshots):
    def publish(self, draft):
        Path("draft").replace("set")
        sync_directory()


class NeedsAnAbsentCall(Snapshots):
    def publish(self, draft):
        fcntl.ioctl(draft, FS_IOC_SETFLAGS, bytes(8))
        super().publish(draft)


class CrashesLongAfterAnAbsentCall(Snapshots):
    def publish(self, draft):
        try:
            fcntl.ioctl(draft, FS_IOC_SETFLAGS, bytes(8))
        except OSError:
            assert len(self.numbers) < 25
        super().publish(draft)


class TakesTheGreatestName(Snapshots):
    choose = staticmethod(max)

    def newest(self):
        names = [path.name for path in Path().iterdir() if path.name.startswith("set.")]
        return Path(self.choose(names)).read_text() if names else ""

    def publish(self, draft):
        os.fsync(draft)
        Path("draft").replace(f"set.{len(self.numbers):04}")
        sync_directory()


class TakesTheFirstListed(TakesTheGreatestName):
    choose = staticmethod(lambda names: names[0])


class TakesTheLastListed(TakesTheGreatestName):
    choose = staticmethod(lambda names: names[-1])


class TrustsItsLog:
    """A log with one page for each number, which ends at its first hole.  The program exits if a sync fails."""

    def __init__(self):
        self.file = os.open("log", os.O_RDWR | os.O_CREAT, 0o600)
        self.numbers = []
        while record := os.pread(self.file, PAGE, len(self.numbers) * PAGE).strip(b"\0"):
            self.numbers.append(int(record))
        self.recover()
        sync_directory()

    def recover(self):
        os.ftruncate(self.file, len(self.numbers) * PAGE)
        self.sync()

    def write(self, place, number):
        os.pwrite(self.file, str(number).encode().ljust(PAGE), place * PAGE)

    def sync(self):
        try:
            os.fsync(self.file)
        except OSError:
            os._exit(1)

    def add(self, key, number):
        self.write(len(self.numbers), number)
        self.sync()
        self.numbers.append(number)

    def read(self, key):
        return list(self.numbers)


class WritesItsLastPageAgain(TrustsItsLog):
    def recover(self):
        if self.numbers:
            self.write(len(self.numbers) - 1, self.numbers[-1])
        super().recover()


class TruncatesBeforeItExits(TrustsItsLog):
    def sync(self):
        try:
            os.fsync(self.file)
        except OSError:
            os.ftruncate(self.file, len(self.numbers) * PAGE)
            os._exit(1)


class InSqlite:
    """SQLite trusts its log.  An error ends the program at once, so it does not close the database."""

    def __init__(self):
        import sqlite3  # only here, because the import is slow in virtual time

        self.database = sqlite3.connect("set.db", isolation_level=None)
        self.database.execute("pragma journal_mode = wal")
        self.database.execute("pragma synchronous = full")
        self.database.execute("create table if not exists numbers (number unique)")

    def add(self, key, number):
        try:
            self.database.execute("insert into numbers values (?)", [number])
        except self.database.OperationalError as error:
            print(error, flush=True)
            os._exit(1)

    def read(self, key):
        return [number for (number,) in self.database.execute("select number from numbers")]


class CheckpointsAtItsStart(InSqlite):
    def __init__(self):
        super().__init__()
        self.database.execute("pragma wal_checkpoint(truncate)")


async def start(node):
    return globals()[node.options["store"]]()


if __name__ == "__main__":
    store = globals()[sys.argv[1]]()
    listener = socket.socket(type=socket.SOCK_DGRAM)
    listener.bind(("", 7000))
    while True:
        request, client = listener.recvfrom(100)
        answer = store.add("", int(request)) if request else store.read("")
        listener.sendto(repr(answer).encode(), client)
