"""Grow-only sets on asyncio.  Nodes gossip a digest over UDP, and fetch each other's journals over TCP.

A node shows or sends an element only after its journal has it on disk.
"""

import asyncio
import hashlib
import hmac
import json
import os
import random
from contextlib import closing, suppress

PORT, GOSSIP_S, FANOUT, TIMEOUT_S, BATCH_BYTES = 7946, 0.2, 2, 3.0, 32_000


class Journal:
    def __init__(self, path, *, fsync=True):
        self._file, self._fsync = os.open(path, os.O_RDWR | os.O_CREAT, 0o600), fsync
        data = path.read_bytes()
        self._size = data.rfind(b"\n") + 1  # a power loss may have torn the last line
        self.recovered = data[: self._size].splitlines(keepends=True)
        # A killed process may have left lines that are not synced.  After a failed sync, only a new write saves them.
        os.pwrite(self._file, data[: self._size], 0)
        self.append(b"")
        directory = os.open(path.parent, os.O_RDONLY)
        os.fsync(directory)
        os.close(directory)

    def append(self, data):
        os.ftruncate(self._file, self._size)
        if os.pwrite(self._file, data, self._size) < len(data):
            raise OSError("the disk is full")
        if self._fsync:
            os.fsync(self._file)
        self._size += len(data)


class AsyncSet(asyncio.DatagramProtocol):
    def __init__(self, journal, ip, peers, *, secret):
        self._journal, self._ip, self._peers, self._secret = journal, ip, peers, secret
        self._lines, self._known, self._sets = [], set(), {}
        self._digest = 0
        self._prefixes = {0: 0}  # the digest of the first n lines -> n
        self._fetched = {}  # peer -> the digest of its lines that this node has
        self._fetching = {}
        self._apply(journal.recovered)

    async def start(self):
        loop = asyncio.get_running_loop()
        self._udp, _ = await loop.create_datagram_endpoint(lambda: self, local_addr=(self._ip, PORT))
        self._server = await asyncio.start_server(self._serve, self._ip, PORT)
        self._gossiping = asyncio.create_task(self._gossip())

    def add(self, key, value):
        self._store([json.dumps([key, value]).encode() + b"\n"])

    def read(self, key):
        return list(self._sets.get(key, ()))

    def _store(self, lines):
        if new := [line for line in lines if line not in self._known]:
            self._journal.append(b"".join(new))
            self._apply(new)

    def _apply(self, lines):
        for line in lines:
            key, value = json.loads(line)
            self._sets.setdefault(key, []).append(value)
            self._lines.append(line)
            self._known.add(line)
            self._digest ^= _hash(line)
            self._prefixes[self._digest] = len(self._lines)

    def _seal(self, digest, lines=b""):
        body = digest.to_bytes(16) + lines
        return hmac.digest(self._secret, body, "sha256") + body

    def _unseal(self, message):
        digest, lines = int.from_bytes(message[32:48]), message[48:]
        if not hmac.compare_digest(message, self._seal(digest, lines)):
            raise ConnectionError("the message is damaged, or from another cluster")
        return digest, lines

    async def _gossip(self):
        while self._peers:
            for peer in random.sample(self._peers, len(self._peers)):
                self._udp.sendto(self._seal(self._digest), (peer, PORT))
                await asyncio.sleep(GOSSIP_S / FANOUT)

    def datagram_received(self, data, sender):
        with suppress(ConnectionError):
            digest, peer = self._unseal(data)[0], sender[0]
            if digest in self._prefixes:
                self._fetched[peer] = digest
            elif digest != self._fetched.get(peer) and peer not in self._fetching:
                self._fetching[peer] = asyncio.create_task(self._fetch(peer))

    async def _fetch(self, peer):
        with suppress(OSError, EOFError):  # the peer's next digest starts another try
            async with asyncio.timeout(TIMEOUT_S) as limit:
                reader, writer = await asyncio.open_connection(peer, PORT)
                with closing(writer):
                    writer.write(self._seal(self._fetched.get(peer, 0)))
                    while size := int.from_bytes(await reader.readexactly(4)):
                        limit.reschedule(asyncio.get_running_loop().time() + TIMEOUT_S)
                        digest, lines = self._unseal(await reader.readexactly(size))
                        self._store(lines.splitlines(keepends=True))
                        self._fetched[peer] = digest
        del self._fetching[peer]

    async def _serve(self, reader, writer):
        """Send the lines after the peer's digest.  After a lost disk, that digest is unknown, and all are sent."""
        with suppress(OSError, EOFError), closing(writer):
            async with asyncio.timeout(10 * TIMEOUT_S):
                digest, _ = self._unseal(await reader.readexactly(48))
                digest = digest if digest in self._prefixes else 0
                lines, batch = self._lines[self._prefixes[digest] :], b""
                for line in lines:
                    digest, batch = digest ^ _hash(line), batch + line
                    if len(batch) >= BATCH_BYTES or line is lines[-1]:
                        message, batch = self._seal(digest, batch), b""
                        writer.write(len(message).to_bytes(4) + message)
                        await writer.drain()


def _hash(line):
    return int.from_bytes(hashlib.sha256(line).digest()[:16])
