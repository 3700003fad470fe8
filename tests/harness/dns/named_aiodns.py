"""Lookups with aiodns, whose results must be equal with c-ares and in the simulator.  It is also an adapter."""

import asyncio
import socket
import warnings

import aiodns
import pycares


def addresses(result):
    return sorted(repr((int(node.family), node.addr, node.socktype)) for node in result.nodes)


def host(result):
    return [result.name, result.addresses]


def records(result):
    return [record.host for record in result]


def name_and_service(result):
    return [result.node, result.service]


async def outcome(lookup, show):
    try:
        return show(await lookup)
    except aiodns.error.DNSError as error:
        return pycares.errno.errorcode[error.args[0]]


async def observe(**options):
    """Node 1 does this."""
    resolver = aiodns.DNSResolver(**options)
    numeric = socket.NI_NUMERICHOST | socket.NI_NUMERICSERV
    with warnings.catch_warnings(action="ignore"):  # aiodns 4 has deprecated `query` and `gethostbyname`
        scenes = {
            "peer": (resolver.getaddrinfo("n0", port=80, type=socket.SOCK_STREAM), addresses),
            "case and dot": (resolver.getaddrinfo("N0.", socket.AF_INET), addresses),
            "IPv6": (resolver.getaddrinfo("n0", socket.AF_INET6), addresses),
            "unknown": (resolver.getaddrinfo("nowhere.invalid"), addresses),
            "address": (resolver.getaddrinfo("10.77.0.9", port=80), addresses),
            "localhost": (resolver.getaddrinfo("localhost", socket.AF_INET), addresses),
            "by name": (resolver.gethostbyname("n0", socket.AF_INET), host),
            "by address": (resolver.gethostbyaddr("10.77.0.1"), host),
            "A": (resolver.query("n0", "A"), records),
            "MX": (resolver.query("n0", "MX"), records),
            "PTR": (resolver.query("1.0.77.10.in-addr.arpa", "PTR"), lambda record: record.name),
            "bad name": (resolver.query("a..b", "A"), records),
            "name": (resolver.getnameinfo(("10.77.0.1", 80)), name_and_service),
            "no name": (resolver.getnameinfo(("10.9.9.9", 80)), name_and_service),
            "numeric name": (resolver.getnameinfo(("10.77.0.1", 80), numeric), name_and_service),
        }
    seen = dict(zip(scenes, await asyncio.gather(*(outcome(*scene) for scene in scenes.values())), strict=True))
    resolver.cancel()
    return seen


class Scenes:
    async def observe(self, options):
        return await observe(**options)

    async def cancelled(self):
        resolver = aiodns.DNSResolver()
        lookup = resolver.getaddrinfo("n0")
        resolver.cancel()
        return await outcome(lookup, addresses)

    async def read(self, key):
        return []

    async def add(self, key, value):
        raise NotImplementedError


async def start(node):
    return Scenes()
