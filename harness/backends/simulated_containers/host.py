"""The simulated machine of one container of a project.  It is a server's machine with a health check."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any, cast

from checkers.service.restarts import EXITED
from harness.backends.backend import Answer, Op
from harness.backends.containers.compose import command_rules
from harness.backends.containers.compose.definitions import hostname_of
from harness.backends.containers.compose.health_check import Health
from harness.backends.containers.compose.readiness import unknown_job
from harness.backends.containers.compose.services import ASSERTIONS, OUTPUT, OUTPUT_VARIABLE
from harness.backends.containers.container import Executed
from harness.backends.local.assertions import VARIABLE
from harness.backends.outside_disk import Written, written_since
from harness.backends.simulated_containers.definition import Definition
from harness.backends.simulated_containers.files import Files, Mount
from harness.backends.simulated_containers.mounts import memory_mounts, network_mounts, secret_mounts, volume_mounts
from harness.backends.simulated_containers.running import Running
from harness.backends.simulated_containers.service import TOO_LATE, Service
from harness.backends.simulated_containers.shared import SharedParts
from harness.backends.simulator.disk import Lost
from harness.backends.simulator.host import MakeNode, SansIO
from harness.backends.simulator.lockstep.environment import environment_for
from harness.backends.simulator.lockstep.network import Interface
from harness.backends.simulator.lockstep.servers.clients import ClientProcess
from harness.backends.simulator.lockstep.servers.group import ProgramGroup
from harness.backends.simulator.lockstep.servers.host import ATTEMPT_EVERY_NS, ServerHost, TellProblem
from harness.backends.supervision.exits import BETWEEN_STARTS, Exit
from harness.plan.commands import Command
from harness.plan.limits import SECOND
from harness.subjects.adapter.adapter import READY
from harness.subjects.adapter.log import PRINT
from harness.subjects.compose.project import Spec, Step
from harness.support.errors import NotReady


class ContainerHost(ServerHost):
    """`service` is the latest life, also after a kill.  `sdk_output` is the SDK's file of the last start."""

    _mesh: SharedParts

    def __init__(self, mesh: SharedParts, number: int, make_node: MakeNode, **machine: Any) -> None:
        super().__init__(mesh, mesh.places[number], make_node, **machine)
        self.member = mesh.members[number]
        image = mesh.image_of(self.member)
        self.is_job = number >= mesh.plan.cluster.nodes
        self.definition = Definition(self.member.spec, image.config, hostname_of(self.member))
        self._home = self._place.data.parent
        self.files = Files(self._home, image.root)
        self.steps_left = mesh.project.steps_of(self.member)
        self.service: Service | None = None
        self.sdk_output: Path | None = None
        self._is_being_checked = False
        self._layer_when_ready: Written | None = None
        self._changed_in_layer: set[str] = set()

    def _make_folders(self) -> None:
        """The image has them."""

    def note_ready(self) -> None:
        super().note_ready()
        if self._layer_when_ready is None:
            self._layer_when_ready = written_since(0, {"/": self.files.layer})

    def written_outside(self) -> list[str]:
        """The container's layer outlasts a power loss.  What a node writes there while it starts is no data."""
        if self._layer_when_ready is not None:
            layer = written_since(0, {"/": self.files.layer})
            self._changed_in_layer |= {path for path in layer if layer[path] != self._layer_when_ready.get(path)}
        return sorted(self._changed_in_layer)

    @property
    def interface(self) -> Interface:
        return self._interface

    @property
    def answers_clients(self) -> bool:
        return self._clients is not None and self.number not in self._mesh.idle

    def boot(self) -> None:
        """In the set-up, `start.py` starts the container when its turn has come."""
        self.paused = self.killed = self._is_leaving = False
        self._interface.switch_on()
        service = self.service = self._server = Service(self._machine, self)
        self.node = cast(SansIO, service)
        self.adopt(service)
        if self._clients is None and self._mesh.has_client(self.number):
            self._clients = ClientProcess(self._machine, self._subject, self._mesh.plan, self.tell)
        if not self._mesh.is_in_set_up:
            service.start()
        self.tell("started", {})
        if not self.is_job:
            self._begin_looks(service)

    def make_container(self) -> Running:
        mesh, spec = self._mesh, self.member.spec
        try:
            sdk_mounts, sdk_variables = self._new_sdk_output()
            mounts = [*self._mounts_for(spec), *sdk_mounts]
        except OSError as error:
            raise NotReady(f"the container {self.member.name} cannot be made: {error}") from None
        variables = environment_for(mesh.plan.scheduling) | sdk_variables
        return Running(self._machine, self.definition, self.files, mounts, variables)

    def make_step(self, step: Step) -> Running:
        self.make_container().close()  # a new volume gets the files of the service's image, and not of the step's
        image = self._mesh.images[step.spec["image"]]
        mounts = [mount._replace(gets_files_of_image=False) for mount in self._mounts_for(step.spec)]
        (self._home / "step").mkdir(exist_ok=True)
        files = Files(self._home / "step", image.root)
        files.wipe()
        definition = Definition(step.spec, image.config, self.definition.hostname)
        return Running(self._machine, definition, files, mounts, environment_for(self._mesh.plan.scheduling))

    def _mounts_for(self, spec: Spec) -> list[Mount]:
        """`spec` is that of the service, or of one of its steps."""
        mesh = self._mesh
        return [
            *network_mounts(self.member, self._place.ip, self._home),
            *volume_mounts(mesh.storage.mounts_with_stores(self.number), mesh.stores),
            *memory_mounts(spec),
            *secret_mounts(spec, mesh.project.config, self._home),
        ]

    def _new_sdk_output(self) -> tuple[list[Mount], dict[str, str]]:
        file = self.sdk_output = Path(self._mesh.assertions.environment(self.number, self._home)[VARIABLE])
        mounts, variables = [Mount(ASSERTIONS, file)], {VARIABLE: ASSERTIONS}
        if self._mesh.project.commands:
            mounts += [Mount(OUTPUT), Mount(f"{OUTPUT}/sdk.jsonl", file)]
            variables[OUTPUT_VARIABLE] = OUTPUT
        return mounts, variables

    def note_restart(self, exit: Exit) -> None:
        if not self.is_job:
            self.tell(EXITED, self._mesh.readiness.note_exit(self.number, exit, has_client=self._clients is not None))

    def note_end(self, reason: str) -> None:
        if self.is_job:
            return
        assert self.service is not None
        if self._mesh.is_in_set_up and not self._is_leaving and self.service.exit_code() == 0:
            raise NotReady(unknown_job(self.member.service), self.service.log_tail())
        self._ended(reason)

    def kill(self, fate: str, *, spares_disk: bool = False) -> Lost:
        self.written_outside()
        self._layer_when_ready = None
        lost = super().kill(fate, spares_disk=spares_disk)
        if fate == "wipe":
            self.files.wipe()
            self.steps_left = self._mesh.project.steps_of(self.member)
        return lost

    def _terminate(self, server: ProgramGroup, done: Callable[[], None]) -> None:
        """The service itself knows how long it may take."""
        assert isinstance(server, Service)
        server.terminate()
        self._loop.at(self._loop.now + ATTEMPT_EVERY_NS, self._await_end, server, done)

    def _await_end(self, service: Service, done: Callable[[], None]) -> None:
        if service is self._server and self._loop.now < service.must_end_at:
            self._loop.at(self._loop.now + ATTEMPT_EVERY_NS, self._await_end, service, done)
        else:
            done()

    def check_health_if_due(self) -> None:
        watch, now = self._mesh.watches.get(self.number), self._loop.now / SECOND
        if watch is None or self._is_being_checked or not watch.is_due(now):
            return
        assert self.service is not None
        self._is_being_checked = True
        self.service.execute(watch.check.command, watch.check.timeout_s, partial(self._checked, watch.health, now))

    def _checked(self, health: Health, begun_at: float, executed: Executed) -> None:
        self._is_being_checked = False
        self._mesh.watches[self.number].record(health, executed, begun_at=begun_at, ended_at=self._loop.now / SECOND)

    def why_not_ready(self) -> str | None:
        return self.why_not_answering() or self._mesh.start_problem

    def why_not_answering(self) -> str | None:
        return super().why_not_ready()

    def _ask_if_ready(self, done: TellProblem) -> None:
        def also_by_health(problem: str | None) -> None:
            done(problem or self._mesh.readiness.why_not_healthy(self.number, has_answered=self.answers_clients))

        if self.service is None or not self.service.is_up():
            done(BETWEEN_STARTS)
        elif self._clients is None:
            also_by_health(None)
        else:
            super()._ask_if_ready(also_by_health)

    def _invoke(self, op: Op, done: Callable[[Answer], None]) -> None:
        has_commands = bool(self._mesh.project.commands)
        if has_commands and op.object:
            self.run_command(Command(op.object, op.action, self.number), done)
        elif op.action == READY and self._server is not None:
            if has_commands:
                self._mesh.readiness.forget_old_pass(self.number)
            self._ask_if_ready(lambda problem: done(Answer("ok", problem is None)))
        else:
            super()._invoke(op, done)

    def run_command(self, command: Command, done: Callable[[Answer], None]) -> None:
        timeout_s = self._mesh.plan.operation_timeout_ns / SECOND

        def ended(executed: Executed) -> None:
            self.log.write(PRINT, command_rules.log_text(command, executed), self._loop.now)
            self._mesh.read_assertions()
            done(command_rules.timed_out(timeout_s) if executed is TOO_LATE else command_rules.answer_to(executed))

        if self.service is None or not self.service.is_running():
            done(command_rules.NOT_STARTED)
        else:
            self.service.execute([command.path], command_rules.TIME_SHARE * timeout_s, ended)

    def log_note(self, text: str) -> None:
        self._tell_at("log", self._loop.now, {"level": "harness", "text": text})
