"""Stands in for the channel of pycares, through which aiodns and aiohttp look up names.

c-ares has native sockets and a native thread.  The stand-in asks the run's name service instead, so a lookup meets the
fault `dns`.  It gives the results of pycares 4 or 5, and the error codes of c-ares.  It has no cache, and does not
retry: a fault would give each retry the same answer.

tests/harness/dns/test_aiodns.py compares it with c-ares, which asks our resolver there.
"""

from __future__ import annotations

import asyncio
import os
import socket
from collections.abc import Callable, Iterable
from contextlib import suppress
from ipaddress import ip_address
from typing import Any, NamedTuple

from harness.backends.dns.service import NameService
from harness.backends.dns.settings import NO_SUCH_NAME, PORT, RESOLVER
from harness.backends.simulator.aio import fence, running
from harness.backends.simulator.aio.after_import import after_import
from harness.backends.simulator.tcpip.addresses import LOOPBACK, LOOPBACK6, is_loopback, numeric
from harness.backends.simulator.tcpip.stack import LOOPBACK_NS

TYPE_A, TYPE_PTR, TYPE_ANY, CLASS_IN, CLASS_ANY = 1, 12, 255, 1, 255
NO_DATA, SERVER_FAILURE, NOT_FOUND, REFUSED, BAD_NAME, BAD_FAMILY, TIMEOUT = 1, 3, 4, 6, 8, 9, 12
CANCELLED, BAD_SERVICE = 24, 25
"""The codes of c-ares."""
TIMEOUT_S, TRIES = 2.0, 3
"""Its defaults.  Each try waits twice as long as the one before."""
ROUND_TRIP_NS = 2 * LOOPBACK_NS
_LOOPBACKS = {socket.AF_INET: [LOOPBACK], socket.AF_INET6: [LOOPBACK6], socket.AF_UNSPEC: [LOOPBACK6, LOOPBACK]}
_NAMES_IN_PYCARES_4 = {
    "HostResult": "ares_host_result",
    "NameInfoResult": "ares_nameinfo_result",
    "AddrInfoResult": "ares_addrinfo_result",
    "AddrInfoNode": "ares_addrinfo_node_result",
}

Callback = Callable[[Any, int | None], None]


class _Answer(NamedTuple):
    """`values` are addresses, or the name of an address."""

    values: list[str]
    error: int = 0
    delay_ns: int = 0
    ttl_s: int = 0


class _Pending(NamedTuple):
    life: running.Life
    due_ns: int
    callback: Callback
    result: Any
    error: int | None


def install() -> None:
    after_import("pycares", _replace_channel)


def _replace_channel(pycares: Any) -> None:
    pycares.Channel = type("Channel", (Channel,), {"_pycares": pycares})


def _life() -> running.Life:
    assert running.node is not None  # only the code of nodes has a channel
    return running.node


def _service() -> NameService:
    service = _life().stack.name_service
    assert service is not None  # each run of a Python program has one
    return service


class Channel:
    """Has the methods of `pycares.Channel`.  Options that only change the packets are ignored."""

    _pycares: Any

    def __init__(
        self,
        flags: int | None = None,
        timeout: float | None = None,
        tries: int | None = None,
        *,
        udp_port: int | None = None,
        servers: Iterable[str | bytes] | None = None,
        **options: Any,
    ) -> None:
        timeout_s = TIMEOUT_S if timeout is None or timeout <= 0 else timeout
        self._patience_ns = int(timeout_s * 1e9) * (2 ** (tries or TRIES) - 1)
        self._is_version_4 = not hasattr(self._pycares, "DNSResult")
        self._pending: dict[object, _Pending] = {}
        self._is_closed = False
        self._port = udp_port or PORT
        self.servers = servers or [RESOLVER]

    @property
    def servers(self) -> list[str]:
        if self._is_version_4:
            return list(self._servers)
        return [server if ":" in server else f"{server}:{self._port}" for server in self._servers]

    @servers.setter
    def servers(self, servers: Iterable[str | bytes]) -> None:
        self._servers = list(map(os.fsdecode, servers))

    def getaddrinfo(
        self,
        host: str | bytes,
        port: int | str | bytes | None,
        callback: Callback,
        family: int = 0,
        type: int = 0,
        proto: int = 0,
        flags: int = 0,
    ) -> None:
        number = _port_number(port)
        answer = _Answer([], BAD_SERVICE) if number is None else self._addresses(os.fsdecode(host), family)
        nodes = []
        for ip in answer.values:
            is_ipv6 = ":" in ip
            own_family = socket.AF_INET6 if is_ipv6 else socket.AF_INET
            address = (ip.encode(), number, 0, 0) if is_ipv6 else (ip.encode(), number)
            fields = {"ttl": answer.ttl_s, "flags": 0, "socktype": int(type), "protocol": int(proto)}
            nodes.append(self._make("AddrInfoNode", family=own_family, addr=address, **fields))
        self._deliver(answer, self._make("AddrInfoResult", cnames=[], nodes=nodes), callback)

    def gethostbyname(self, name: str | bytes, family: int, callback: Callback) -> None:
        name = os.fsdecode(name)
        answer = self._addresses(name, family)
        self._deliver(answer, self._make("HostResult", name=name, aliases=[], addresses=answer.values), callback)

    def gethostbyaddr(self, addr: str | bytes, callback: Callback) -> None:
        ip = os.fsdecode(addr)
        answer = self._name_of(ip)
        host = self._make("HostResult", name="".join(answer.values), aliases=[], addresses=[ip])
        self._deliver(answer, host, callback)

    def getnameinfo(self, address: tuple[Any, ...], flags: int, callback: Callback) -> None:
        pycares, ip, port = self._pycares, os.fsdecode(address[0]), address[1]
        answer = _Answer([ip]) if flags & pycares.ARES_NI_NUMERICHOST else self._name_of(ip)
        if answer.error == NOT_FOUND and not flags & pycares.ARES_NI_NAMEREQD:
            answer = answer._replace(values=[ip], error=0)
        service = None
        if port and flags & pycares.ARES_NI_LOOKUPSERVICE:
            service = str(port)
            if not flags & pycares.ARES_NI_NUMERICSERV:
                with suppress(OSError):
                    service = socket.getservbyport(port)
        self._deliver(answer, self._make("NameInfoResult", node="".join(answer.values), service=service), callback)

    def query(self, name: str | bytes, query_type: int, callback: Callback, query_class: int | None = None) -> None:
        name = os.fsdecode(name).removesuffix(".")
        if query_class in (None, CLASS_IN, CLASS_ANY):
            answer = self._ask(name, query_type)
        else:
            answer = _Answer([], REFUSED)
        is_reverse = _service().zone.hostname_at(name.lower()) is not None
        make_records = self._records_of_version_4 if self._is_version_4 else self._records
        self._deliver(answer, make_records(name, TYPE_PTR if is_reverse else TYPE_A, answer), callback)

    search = query

    def _records(self, name: str, type: int, answer: _Answer) -> Any:
        pycares = self._pycares
        make_data = pycares.ARecordData if type == TYPE_A else pycares.PTRRecordData
        records = [pycares.DNSRecord(name, type, CLASS_IN, answer.ttl_s, make_data(value)) for value in answer.values]
        return pycares.DNSResult(answer=records, authority=[], additional=[])

    def _records_of_version_4(self, name: str, type: int, answer: _Answer) -> Any:
        if type == TYPE_PTR:
            return self._make("ares_query_ptr_result", name="".join(answer.values), ttl=-1, aliases=answer.values)
        return [self._make("ares_query_a_result", host=ip, ttl=answer.ttl_s) for ip in answer.values]

    def _make(self, name: str, /, **fields: Any) -> Any:
        """Return a result of this class of pycares.  In version 4, their constructors take structs of c-ares."""
        if self._is_version_4:
            name = _NAMES_IN_PYCARES_4.get(name, name)
        result = object.__new__(getattr(self._pycares, name))
        for field, value in fields.items():
            setattr(result, field, value)
        return result

    def _addresses(self, host: str, family: int) -> _Answer:
        if family not in _LOOPBACKS:
            return _Answer([], BAD_FAMILY)
        with suppress(ValueError):
            return _Answer([str(ip_address(host))])
        name = host.removesuffix(".")
        if name.lower().rpartition(".")[2] == "localhost":
            return _Answer(_LOOPBACKS[socket.AddressFamily(family)])
        return self._ask(name, self._pycares.QUERY_TYPE_AAAA if family == socket.AF_INET6 else TYPE_A)

    def _name_of(self, ip: str) -> _Answer:
        address = ip_address(ip)
        return _Answer(["localhost"]) if is_loopback(ip) else self._ask(address.reverse_pointer, TYPE_PTR)

    def _ask(self, name: str, type: int) -> _Answer:
        """Return what the run's name server answers."""
        if name and not all(0 < len(label) < 64 for label in name.split(".")):
            return _Answer([], BAD_NAME)
        self._refuse_servers_of_the_subject()
        life, service, name = _life(), _service(), name.lower()
        fate = service.look_up(life.place.number, name, life.now)
        if fate.delay_ns > self._patience_ns:
            return _Answer([], TIMEOUT, self._patience_ns)
        delay_ns = ROUND_TRIP_NS + fate.delay_ns
        if fate.code:
            return _Answer([], NOT_FOUND if fate.code == NO_SUCH_NAME else SERVER_FAILURE, delay_ns)
        if addresses := service.zone.addresses(name):
            values = addresses if type in (TYPE_A, TYPE_ANY) else []
        elif hostname := service.zone.hostname_at(name):
            values = [hostname] if type in (TYPE_PTR, TYPE_ANY) else []
        else:
            return _Answer([], NOT_FOUND, delay_ns)
        return _Answer(values, 0 if values else NO_DATA, delay_ns, service.zone.ttl_s)

    def _refuse_servers_of_the_subject(self) -> None:
        """Our answers must not pass for those of a node.  Any server outside the cluster stands for our resolver."""
        stack = _life().stack
        for server in self._servers:
            ip, _, port = server.rpartition(":") if server.count(":") == 1 else (server, "", self._port)
            if ip == RESOLVER or numeric(ip) is None:
                continue
            is_served_here = is_loopback(ip) and any(bound.covers(ip) for bound in stack.udp.get(int(port), ()))
            if ip in stack.agents or ip == stack.ip or is_served_here:
                fence.refuse(f"asks the name server at {server} through the native code of c-ares")

    def _deliver(self, answer: _Answer, result: Any, callback: Callback) -> None:
        """Without an event loop, the call itself takes the time.  c-ares, too, may call back before it returns."""
        if self._is_closed:
            raise RuntimeError("Channel is destroyed, no new queries allowed")
        life, key = _life(), object()
        outcome = (None, answer.error) if answer.error else (result, None)
        self._pending[key] = _Pending(life, life.now + answer.delay_ns, callback, *outcome)
        loop = asyncio._get_running_loop()
        if answer.delay_ns and loop is not None:
            loop.call_later(answer.delay_ns / 1e9, self._finish, key)
            return
        if answer.delay_ns:
            life.block(answer.delay_ns)
        self._finish(key)

    def _finish(self, key: object) -> None:
        if pending := self._pending.pop(key, None):
            pending.callback(pending.result, pending.error)

    def _own_pending(self) -> dict[object, _Pending]:
        """A shared module may keep one channel for all nodes, and a finalizer may run in any node."""
        return {key: pending for key, pending in self._pending.items() if pending.life is running.node}

    def wait(self, timeout: float | None = None) -> bool:
        life = _life()
        until_ns = None if timeout is None or timeout < 0 else life.now + int(timeout * 1e9)
        while own := self._own_pending():
            key = min(own, key=lambda key: own[key].due_ns)
            if until_ns is not None and own[key].due_ns > until_ns:
                life.block(until_ns - life.now)
                return False
            life.block(own[key].due_ns - life.now)
            self._finish(key)
        return True

    def cancel(self) -> None:
        for key, pending in self._own_pending().items():
            self._pending[key] = pending._replace(result=None, error=CANCELLED)
            self._finish(key)

    def close(self) -> None:
        self._is_closed = True
        self.cancel()

    def timeout(self, t: float | None = None) -> float:
        """With `getsock`, this tells a program that polls the channel that there is no socket to wait for."""
        return t or 0.0

    def getsock(self) -> tuple[list[int], list[int]]:
        return [], []

    def _ignore(self, *arguments: object) -> None:
        """The channel has no sockets and no configuration."""

    process_fd = process_read_fd = process_write_fd = reinit = set_local_ip = set_local_dev = _ignore


def _port_number(service: int | str | bytes | None) -> int | None:
    with suppress(ValueError):
        return int(service or 0)
    with suppress(OSError):
        return socket.getservbyname(os.fsdecode(service) if isinstance(service, bytes) else str(service))
    return None
