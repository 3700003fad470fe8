"""Runs nodes under the node contract, and their relay, as processes of this machine on loopback."""

from __future__ import annotations

import sys
from collections import defaultdict
from collections.abc import Callable
from pathlib import Path

from faults.toxiproxy import ToxiproxyServer, find_server, install_command
from harness.backends.local.machines import LOG, AddressTaken, LocalMachines
from harness.backends.local.ports import free_ports
from harness.backends.local.processes import Process, missing_for_all
from harness.backends.real.configuration import CONFIG, DATA
from harness.backends.real.contract_control import ContractControl
from harness.backends.real.hosts import BYZANTINE_MODULE, Hosts, for_all
from harness.backends.real.readiness import READY_TIMEOUT_S, wait_for_node, wait_for_relay
from harness.backends.real.relay_network import RelayNetwork
from harness.backends.real.udp_relay import make_relay_token, relay_command
from harness.plan.plan import Plan
from harness.subjects.subject import Subject
from harness.support.errors import HostError, NotReady
from harness.support.places import ROOT

STARTS_MAX = 3
EXIT_ADDRESS_IN_USE = 69
ADDRESS_IN_USE = "address already in use"
"""Toxiproxy logs this, and does not exit."""
LOCALHOST = "127.0.0.1"
FAILPOINTS = "KNHK_FAILPOINTS"
FAILPOINT_FILE = "failpoint"
FAILPOINT_BYTES_MAX = 100


class LocalHosts(Hosts):
    network: Loopback
    control: LocalControl

    def __init__(self, plan: Plan, subject: Subject) -> None:
        machines = LocalMachines(plan, subject)
        network = Loopback(machines)
        super().__init__(machines, network, LocalControl(machines, network))

    async def start(self) -> None:
        """If another program takes the port of a node or of the relay, try again.  Start at most STARTS_MAX times."""
        for tries in range(1, STARTS_MAX + 1):
            try:
                await super().start()
                return
            except AddressTaken as error:
                await self.stop(None)
                if tries == STARTS_MAX:
                    raise HostError(str(error)) from None


class Loopback(RelayNetwork):
    def __init__(self, machines: LocalMachines) -> None:
        super().__init__(machines)
        self._machines = machines
        self._ports: dict[int, list[int]] = defaultdict(lambda: free_ports(2))  # for the mesh and for the control API

    def control_address(self, instance: int) -> str:
        return f"{LOCALHOST}:{self._ports[instance][1]}"

    def listen(self, instance: int) -> str:
        return f"{LOCALHOST}:{self._ports[instance][0]}"

    def _entrance(self, source: int, target: int) -> str:
        return f"{LOCALHOST}:0"

    async def start(self) -> None:
        self._ports.clear()
        await self._make_proxies(await self._start_relay(self._machines.directory, free_ports(1)[0]))

    async def _start_relay(self, directory: Path, port: int) -> ToxiproxyServer:
        token = None  # Toxiproxy takes none
        if self._cluster.transport == "quic":
            token = make_relay_token(directory)
            command = relay_command(sys.executable, f"{LOCALHOST}:{port}", directory, seed=self._plan.seed)
        else:
            server = find_server()
            if server is None:
                raise HostError(f"there is no Toxiproxy server: {install_command()} makes one")
            command = [str(server), "-proxy-metrics", "-host", LOCALHOST, "-port", str(port)]
        process = self._machines.services["relay"] = Process(command, log=directory / "relay.log", directory=ROOT)

        def check(late: bool) -> None:
            code, said = process.exit_code(), process.last_words()
            if code == EXIT_ADDRESS_IN_USE or ADDRESS_IN_USE in said:
                raise AddressTaken(f"the relay: {said}")
            if code is not None or late:
                raise HostError(f"the relay does not start: {said}")

        return await wait_for_relay(ToxiproxyServer(LOCALHOST, port, token=token), check)


class LocalControl(ContractControl):
    _machines: LocalMachines

    def _put(self, instance: int, write: Callable[[Path], None]) -> None:
        write(self._machines.home(instance))

    async def install(self, instance: int) -> None:
        self._machines.home(instance).mkdir(exist_ok=True)
        self._configure(instance, self._machines.home(instance), control=self.address(instance)[0], data=DATA)

    async def start(self) -> None:
        for node in range(self._cluster.nodes):
            await self.install(node)
        for node in self._machines.present:
            self._spawn(node)
        await for_all(self._machines.present, self._ready)

    async def restart(self, instance: int) -> None:
        self._spawn(instance)
        await self._ready(instance)
        await self._machines.end_setup(instance)

    def _spawn(self, node: int) -> None:
        home, subject = self._machines.home(node), self._machines.subjects[node]
        environment = self._machines.environment(node)
        if node in self.failpoints and node not in self._machines.processes:  # only for the node's first process
            environment[FAILPOINTS] = ",".join(self.failpoints[node])
        command = subject.command_for(home / CONFIG)
        if node in self._byzantine:
            command = [sys.executable, "-P", "-m", BYZANTINE_MODULE, "run", "--config", str(home / CONFIG)]
        self._machines.killed.discard(node)  # after a failed start, the node counts as one that has ended by itself
        try:
            words = self._machines.confine(node).command(command, subject.directory) if subject.file else command
            process = Process(words, log=home / LOG, directory=subject.directory, environment=environment)
        except OSError as error:
            self._machines.shortage.note_error(error)
            raise HostError(f"{subject.name}: {command[0]} cannot be started: {error.strerror}") from None
        self._machines.run(node, process)

    async def _ready(self, node: int) -> None:
        process = self._machines.processes[node]

        def check(late: bool) -> None:
            process.trim_log()
            if (code := process.exit_code()) is not None:
                error = AddressTaken if code == EXIT_ADDRESS_IN_USE else NotReady
                raise error(f"node {node} ended while starting (exit {code}): {process.last_words()}")
            if late:
                raise NotReady(f"node {node} did not answer in {READY_TIMEOUT_S:g} s: {process.last_words()}")

        await wait_for_node(*self.address(node), check)

    def failpoint(self, node: int) -> str | None:
        """The node wrote the failpoint's name to a file, which is removed here."""
        if not self._machines.paused(node):
            return None
        file = self._machines.home(node) / FAILPOINT_FILE
        try:
            with file.open("rb") as opened:  # the subject may have written anything
                reached = opened.read(FAILPOINT_BYTES_MAX).decode(errors="replace").strip()
            file.unlink()
        except OSError:
            return None
        return reached


def missing_here(plan: Plan) -> list[str]:
    """Return what this machine lacks for the plan, with how to get it."""
    problem = missing_for_all()
    if problem is not None:
        return [f"local processes ({problem})"]
    if plan.cluster.transport == "tcp" and find_server() is None:
        return [f"tcp links (no Toxiproxy server; {install_command()} makes one)"]
    return []
