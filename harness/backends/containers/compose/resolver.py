"""Answers DNS at 127.0.0.11 in each container's network, where programs expect Docker's resolver.

It knows the records A and PTR of the project's containers, over UDP (RFC 1035).  It forwards nothing, and no fault
touches it.  A name of several containers gives those that run, in a random order, as under Docker.  But a name whose
containers are all dead still resolves, as a machine's name would.
"""

from __future__ import annotations

import random
import selectors
import socket
import struct
import threading
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from ipaddress import IPv4Address
from pathlib import Path
from typing import NamedTuple

from faults.switch.ports import inside
from harness.backends.containers.compose.definitions import RESOLVER

PORT = 53
HEADER = struct.Struct("!6H")
TYPE_A, TYPE_PTR, CLASS_IN = 1, 12, 1
ANSWER, NO_SUCH_NAME = 0x8580, 3
"""The flags of an authoritative answer, and the code that is added for an unknown name."""
NAME_OF_QUESTION = 0xC000 | HEADER.size
TTL_S = 600


class Zone(NamedTuple):
    """The containers are known by their numbers."""

    names: Mapping[str, Sequence[int]]
    ips: Sequence[Sequence[str]]
    hostnames: Sequence[str]
    runs: Callable[[int], bool]
    shuffle: Callable[[list[int]], None] = random.shuffle

    def records(self, name: str, type: int) -> list[bytes] | None:
        """Return the data of each record, or None if there is no such name."""
        if numbers := self.names.get(name):
            chosen = list(filter(self.runs, numbers)) or list(numbers)
            self.shuffle(chosen)
            return [socket.inet_aton(self.ips[number][0]) for number in chosen] if type == TYPE_A else []
        for ips, hostname in zip(self.ips, self.hostnames, strict=True):
            if any(IPv4Address(ip).reverse_pointer == name for ip in ips):
                return [_encoded(hostname)] if type == TYPE_PTR else []
        return None


def _encoded(name: str) -> bytes:
    labels = [*name.encode().split(b"."), b""]
    return b"".join(bytes([len(label)]) + label for label in labels)


def answer(query: bytes, zone: Zone) -> bytes | None:
    """Return the answer to the first question of a query, or None if the query is malformed."""
    labels, at = [], HEADER.size
    try:
        while length := query[at]:
            labels.append(query[at + 1 : at + 1 + length].decode().lower())
            at += 1 + length
        type, _ = struct.unpack_from("!HH", query, at + 1)
    except (IndexError, ValueError, struct.error):
        return None
    question = query[HEADER.size : at + 5]
    records = zone.records(".".join(labels), type)
    flags = ANSWER | NO_SUCH_NAME if records is None else ANSWER
    message = HEADER.pack(int.from_bytes(query[:2], "big"), flags, 1, len(records or ()), 0, 0) + question
    for data in records or ():
        message += struct.pack("!HHHIH", NAME_OF_QUESTION, type, CLASS_IN, TTL_S, len(data)) + data
    return message


class Resolver:
    """One thread for all networks.  Call `listen` for each of them, then `start`, and `close` in any case."""

    def __init__(self, zone: Zone) -> None:
        self._zone = zone
        self._selector = selectors.DefaultSelector()
        self._stop_reader, self._stop_writer = socket.socketpair()
        self._sockets = [self._stop_reader]
        self._thread = threading.Thread(target=self._serve, daemon=True)

    def listen(self, namespace: str) -> None:
        """Raises OSError."""
        with Path(namespace).open() as file, inside(file.fileno()):
            self._sockets.append(socket.socket(type=socket.SOCK_DGRAM | socket.SOCK_NONBLOCK))
        self._sockets[-1].bind((RESOLVER, PORT))

    def start(self) -> None:
        for listener in self._sockets:
            self._selector.register(listener, selectors.EVENT_READ, listener)
        self._thread.start()

    def _serve(self) -> None:
        while True:
            for key, _ in self._selector.select():
                if key.data is self._stop_reader:
                    return
                with suppress(OSError):
                    query, asker = key.data.recvfrom(4096)
                    if message := answer(query, self._zone):
                        key.data.sendto(message, asker)

    def close(self) -> None:
        self._stop_writer.close()
        if self._thread.is_alive():
            self._thread.join()
        self._selector.close()
        for listener in self._sockets:
            listener.close()
