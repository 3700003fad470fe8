"""The network of servers: a namespace for each instance, and the switch between them."""

from __future__ import annotations

import asyncio
import socket
import sys
import threading
from collections.abc import Callable, Iterable
from contextlib import suppress
from functools import partial
from itertools import permutations
from multiprocessing import Pipe
from multiprocessing.reduction import recv_handle
from typing import Any, cast

from checkers.exposure.half_closes import HALF_CLOSED, half_close_words
from checkers.exposure.protocols import USES
from faults.fault import Proof
from faults.kinds.cut import Cut
from faults.kinds.link import Link
from harness.backends.listeners import Listener
from harness.backends.local.machines import LocalMachines
from harness.backends.local.processes import Process
from harness.backends.middlebox import early_kinds
from harness.backends.namespaces.names import Names
from harness.backends.namespaces.programs import Launch
from harness.backends.namespaces.proxies import PROXY_LOG, Proxies, proxied_ports
from harness.backends.real.hosts import Network, Sides, Traffic
from harness.backends.real.relay_network import reached_instance
from harness.backends.real.relay_toxics import is_shaped
from harness.plan.network import ordinary_link
from harness.plan.settings import chosen_options
from harness.subjects.adapter.adapter import Host
from harness.subjects.adapter.cluster import cluster_of
from harness.subjects.subject import Subject
from harness.support.errors import HostError
from harness.support.places import ROOT

ANSWER_SECONDS = 30.0


def host_of(machines: LocalMachines, instance: int) -> Host:
    """Return the instance as its adapter sees it.  A twin cannot tell itself from the original."""
    cluster = machines.plan.cluster
    options = chosen_options(machines.subjects[instance].options, machines.plan.settings)
    foreign = machines.seat(instance) != instance
    hosts = cluster_of(
        cluster.nodes,
        cluster.seeds,
        machines.directory,
        machines.link_limit,
        options,
        foreign=foreign,
        roles=machines.plan.roles,
        ips=[own[0].partition("/")[0] for own in machines.addresses],
    )
    host = hosts[instance % cluster.nodes]
    return host if machines.dns is None else machines.dns.for_adapter(host)


class SwitchNetwork(Network):
    """`existing` gives the path of an instance's network namespace, or "" if the switch shall make one."""

    def __init__(
        self, machines: LocalMachines, subject: Subject, existing: Callable[[int], str] = lambda instance: ""
    ) -> None:
        super().__init__(machines)
        self._machines, self._existing = machines, existing
        self._proxied = proxied_ports(machines.plan, subject)
        self._seats = len(machines.addresses) or self._cluster.nodes
        self._lock = threading.Lock()
        self._names = Names(machines, subject, self.call)
        self._user = ""
        self._namespaces: dict[int, list[str]] = {}  # the paths that each instance's processes enter, in this order
        self.proxies: dict[int, Proxies] = {}
        machines.logs.append(PROXY_LOG)

    async def start(self) -> None:
        machines = self._machines
        self._connection, theirs = Pipe()
        with theirs:
            command, log = (
                [sys.executable, "-m", "faults.switch", str(theirs.fileno())],
                machines.directory / "relay.log",
            )
            machines.services["switch"] = Process(command, log=log, directory=ROOT, descriptors=[theirs.fileno()])
        self._names.start()
        await asyncio.to_thread(self._open)
        for node in range(self._cluster.nodes) if self._proxied else ():
            nft = partial(self.call, "nft", node)
            self.proxies[node] = Proxies(self.place(node), self._proxied, nft, machines.home(node) / PROXY_LOG)
        for node, proxies in self.proxies.items():
            await proxies.open(host_of(machines, node))

    def _open(self) -> None:
        cluster, plan = self._cluster, self._plan
        edges = permutations(range(cluster.nodes), 2)
        ordinary = [ordinary_link(cluster, *edge) for edge in edges if is_shaped(cluster, *edge)]
        limit, addresses = self._machines.link_limit, self._machines.addresses
        self._user = self.call(self._seats, plan.seed, ordinary, limit, addresses)
        for kind in early_kinds(plan):
            self.call("install_in_middlebox", kind)
        self.add(range(self._seats))
        self.route({})

    def place(self, instance: int) -> Launch:
        """Return where the instance's processes run.  Twins and strangers see their disks at the node's path."""
        host, home = host_of(self._machines, instance), self._machines.home(instance)
        binds = self._names.binds(host, home) | {str(host.data.parent): str(home)}
        return Launch(host.name, [], {}, str(host.data), self._namespaces[self._seat(instance)], binds)

    def call(self, *message: Any) -> Any:
        """Call a method of `faults.switch.switch.Switch`, by its name and its arguments."""
        with self._lock:
            try:
                self._connection.send(message)
                if not self._connection.poll(ANSWER_SECONDS):
                    self._connection.close()  # a late answer would be taken for that of the next call
                answer = self._connection.recv()
                if answer is socket.socket:
                    answer = socket.socket(fileno=recv_handle(self._connection))
            except (EOFError, OSError):
                said = self._machines.services["switch"].last_words()
                raise HostError(f"the switch does not answer: {said}") from None
        if isinstance(answer, OSError):
            raise HostError(f"no network namespaces: {answer.strerror or answer}; `knhk doctor` says what they need")
        return answer

    def apply(self, name: str, fault: Cut | Link) -> Proof:
        self.call("apply", name, fault)
        return {"links": len(fault.links)}

    def lift(self, name: str, fault: Cut | Link) -> Proof:
        return cast(Proof, self.call("lift", name, fault))

    def _set_silent(self, node: int, *, silent: bool) -> None:
        self.call("silence", node, silent)

    def add(self, instances: Iterable[int]) -> None:
        for instance in instances:
            if instance not in self._namespaces:
                path = self.call("add", instance, self._existing(instance))
                self._namespaces[instance] = [self._user, path] if self._user else [path]
                self._names.serve(instance, instance % self._seats)

    def route(self, sides: Sides) -> None:
        nodes = self._seats
        links = [(source, target) for source in self._namespaces for target in range(nodes) if target != source % nodes]
        self.call("route", [(*link, reached_instance(*link, sides, nodes)) for link in links])

    def traffic(self, instance: int) -> Traffic:
        """The switch knows no connections, so it counts no answers."""
        return Traffic(sent=self.call("counts", instance)["bytes"], answered=0)

    def listeners(self, instance: int) -> list[Listener]:
        return cast(list[Listener], self.call("listeners", self._seat(instance)))

    def received(self, node: int) -> int:
        return cast(int, self.call("received", node))

    def broken(self) -> str | None:
        return next(filter(None, map(Proxies.broken, self.proxies.values())), None)

    async def _half_closes(self) -> list[tuple[int, str]]:
        """Return each node that has lost replies because it half-closes, with the name of the port."""
        found = []
        for node, proxies in self.proxies.items():
            with suppress(HostError):  # the start may have failed before the rules were set
                found += [(node, port) for port in await proxies.half_closed_ports()]
        return found

    async def start_problem(self) -> str | None:
        half_closes = await self._half_closes()
        return half_close_words(*half_closes[0]) if half_closes else None

    async def stop(self) -> None:
        self._names.close()
        self.counts += [(node, HALF_CLOSED, {"port": port}) for node, port in await self._half_closes()]
        await asyncio.gather(*(self.proxies.pop(node).close() for node in list(self.proxies)), return_exceptions=True)
        if "switch" in self._machines.services:
            with suppress(HostError):
                for node in self._machines.members(self._namespaces):
                    counts = await asyncio.to_thread(self.call, "counts", node)
                    peers = await asyncio.to_thread(self.call, "reached_from", node)
                    self.counts.insert(node, (node, "traffic", {"bytes": counts["bytes"], "to": peers}))
                    self.counts.append((node, "switch-lost", {"packets": counts["lost"]}))
                used = await asyncio.to_thread(self.call, "protocols")
                self.counts += [(node, USES, data) for node, data in used if node < self._cluster.nodes]
            self._connection.close()
