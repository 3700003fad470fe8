"""The records A and PTR of a run's hosts.

A name of several containers gives those that run, in a random order, as under Docker.  But a name whose containers are
all dead still resolves, as a machine's name would.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Mapping, Sequence
from ipaddress import IPv4Address
from typing import NamedTuple

TTL_S = 600


class Zone(NamedTuple):
    """The hosts are known by their numbers."""

    names: Mapping[str, Sequence[int]]
    ips: Sequence[list[str]]
    hostnames: Sequence[str]
    runs: Callable[[int], bool]
    shuffle: Callable[[list[int]], None] = random.shuffle
    ttl_s: int = TTL_S

    def single_addresses(self) -> dict[str, str]:
        """Return the address for each name of only one host."""
        return {name: self.ips[numbers[0]][0] for name, numbers in self.names.items() if len(numbers) == 1}

    def addresses(self, name: str) -> list[str]:
        numbers = self.names.get(name, ())
        chosen = list(filter(self.runs, numbers)) or list(numbers)
        self.shuffle(chosen)
        return [self.ips[number][0] for number in chosen]

    def hostname_at(self, name: str) -> str | None:
        """`name` is that of a reverse lookup, such as "1.0.77.10.in-addr.arpa"."""
        for ips, hostname in zip(self.ips, self.hostnames, strict=True):
            if any(IPv4Address(ip).reverse_pointer == name for ip in ips):
                return hostname
        return None


def zone_of(hostnames: Sequence[str], interfaces: Sequence[str]) -> Zone:
    """Return the zone of nodes that have one name each, and one address such as "10.77.0.1/24"."""
    names = {name.lower(): [number] for number, name in enumerate(hostnames)}
    return Zone(names, [[own.partition("/")[0]] for own in interfaces], hostnames, runs=lambda number: True)
