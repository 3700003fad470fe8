"""A command of the node contract in virtual time.  It runs as a server does, and the harness is its adapter.

The node gets the same files and the same requests as on real nodes.  But its keys come from the seed, and it dials its
peers directly, because the simulated network has the faults.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

from msgspec.structs import replace
from nacl.signing import SigningKey

from faults.streams import stream
from harness.backends.adapter_calls import NOT_RUNNING, Call
from harness.backends.backend import Answer, Op
from harness.backends.real.answers import ContractBroken, decode, prefix_errors_with
from harness.backends.real.configuration import CONFIG, NodeCredentials, write_configuration
from harness.backends.real.control_client import build_request, parse_response
from harness.backends.simulated_commands import client
from harness.backends.simulated_commands.client import CONTROL_PORT, TOKEN
from harness.backends.simulator.host import Host, MakeNode
from harness.backends.simulator.lockstep.servers.host import ServerHost, ServerMesh, TwinHost
from harness.backends.simulator.lockstep.servers.server import Server
from harness.plan.limits import SECOND
from harness.plan.plan import Plan
from harness.subjects.adapter.adapter import READY, RECOVER
from harness.subjects.adapter.adapter import Host as Place
from harness.subjects.adapter.recipe import Recipe
from harness.subjects.subject import Subject

MESH_PORT = 7000
NETWORK = "simulated"
NO_EXPORTS = {"OTEL_SDK_DISABLED": "true"}
"""No collector listens here, and a node's own work takes no time."""


class CommandMesh(ServerMesh):
    def __init__(self, plan: Plan, subject: Subject, directory: Path) -> None:
        self.command = subject
        super().__init__(plan, replace(subject, adapter=client.__file__, python=""), directory)
        random = stream(plan.seed, "keys")
        self._authority = SigningKey(random.randbytes(32))
        keys = [SigningKey(random.randbytes(32)) for _ in self.places]
        self._files = [NodeCredentials(bytes(key.verify_key).hex(), bytes(key).hex(), TOKEN) for key in keys]
        self._names = {files.agent: agent.hex() for files, agent in zip(self._files, self.agents, strict=True)}

    def recipe(self, subject: Subject) -> Recipe:
        return self._recipes.setdefault(subject.adapter_file, Recipe(subject.adapter_file, needs_command=False))

    def make_host(self, number: int, make_node: MakeNode, **machine: Any) -> Host:
        return CommandHost(self, self.places[number], make_node, **machine)

    def configure(self, place: Place) -> Path:
        """Write the node's files beside its disk, where no fault reaches them.  Return its configuration."""
        addresses = [f"{node.ip}:{MESH_PORT}" for node in self.places]
        write_configuration(
            place.data.parent,
            self.plan.cluster,
            place.number,
            self._files,
            network=NETWORK,
            listen=addresses[place.number],
            control=f"{place.ip}:{CONTROL_PORT}",
            peer_addresses={peer: address for peer, address in enumerate(addresses) if peer != place.number},
            authority=self._authority,
            data=place.data.name,
            advertised=addresses,
        )
        return place.data.parent / CONFIG

    def with_simulated_ids(self, op: Op, answer: Answer) -> Answer:
        """A node names its members and its leader by their keys.  The history has the simulator's ids."""
        if answer.outcome != "ok" or op.object:
            return answer
        if op.action == "members":
            return replace(answer, value=sorted(self._names.get(agent, agent) for agent in answer.value))
        if op.action == "leader" and isinstance(answer.value, str):
            return replace(answer, value=self._names.get(answer.value, answer.value))
        return answer


class CommandHost(ServerHost):
    _mesh: CommandMesh

    def __init__(self, mesh: CommandMesh, place: Place, make_node: MakeNode, **machine: Any) -> None:
        super().__init__(mesh, place, make_node, **machine)
        self._another = partial(CommandTwin, mesh, place, make_node)

    def _make_server(self, recipe: Recipe) -> Server:
        subject = self._mesh.command
        command = subject.command_for(self._mesh.configure(self._place))
        server: Server = self._server_of([], [command], NO_EXPORTS)
        server.directory = subject.directory
        return server

    def _invoke(self, op: Op, done: Callable[[Answer], None]) -> None:
        if op.action in (READY, RECOVER):
            super()._invoke(op, done)
            return
        if self._clients is None or self._server is None:
            done(NOT_RUNNING)
            return
        method, path, query, body = build_request(op)
        request = [method, f"{path}?{urlencode(query)}" if query else path, body and body.decode()]
        timeout_s = self._mesh.plan.operation_timeout_ns / SECOND
        call = Call(op.client.partition(".")[0], "request", request, timeout_s, result=True)
        self._clients.call(call, lambda response: done(self._answer_in(response, op, f"{method} {path}")))

    def _answer_in(self, response: Answer, op: Op, route: str) -> Answer:
        if response.outcome != "ok":
            return response
        status, body = response.value
        try:
            with prefix_errors_with(route):
                answer = parse_response(op, status, _json_in(body, is_needed=status == 200))
        except ContractBroken as error:
            self.tell("broke-contract", {"error": str(error)})
            return Answer("info", error=str(error), breaks_contract=True)
        self._note_answer(op, answer)
        return self._mesh.with_simulated_ids(op, answer)


class CommandTwin(TwinHost, CommandHost):
    """`TwinHost` holds requests back until its clients run, and `CommandHost` then sends them."""


def _json_in(body: str, *, is_needed: bool) -> Any:
    """Raises ContractBroken."""
    try:
        return decode(body.encode())
    except ContractBroken:
        if is_needed:
            raise
        return None
