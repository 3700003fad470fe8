"""Controls unmodified servers by their adapter.  Each runs in its namespace, with a process of clients beside it."""

from __future__ import annotations

import asyncio
import secrets
import sys
import time
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import cache, partial
from pathlib import Path
from typing import Any

from checkers.exposure.lies import HOOK_UNCONFIRMED
from checkers.service.restarts import EXITED, STAYS_DOWN
from faults.kinds.skew import Skew
from harness.backends import adapter_calls
from harness.backends.adapter_calls import ATTEMPT_EVERY_S, ATTEMPT_SECONDS, HARNESS, NOT_RUNNING
from harness.backends.backend import Answer, Op
from harness.backends.listeners import listener_advice
from harness.backends.local.growing_log import GrowingLog
from harness.backends.local.machines import LOG, LocalMachines
from harness.backends.local.processes import Process
from harness.backends.local.restarting import Restarting
from harness.backends.lookups import find_program
from harness.backends.namespaces.client import ClientProcess
from harness.backends.namespaces.network import SwitchNetwork, host_of
from harness.backends.namespaces.programs import Launch, Programs
from harness.backends.namespaces.restarted_programs import RestartedPrograms
from harness.backends.namespaces.server_clocks import LocalClock, ServerClock, why_no_skew
from harness.backends.real.answers import NoAnswer
from harness.backends.real.configuration import DATA
from harness.backends.real.hosts import REQUEST_TIMEOUT_S, NodeControl, for_all
from harness.backends.supervision.exits import BETWEEN_STARTS, Exit, Exits, LastLook, OnRestart
from harness.backends.supervision.role_start import NOT_LISTENING, RoleStart, health_method
from harness.plan.bundled import CHECK_SUBJECT
from harness.plan.method_calls import is_method_call
from harness.plan.plan import nodes_at_risk
from harness.subjects.adapter import LISTENS, TIMED, UNWATCHED
from harness.subjects.adapter.adapter import JOIN, READY, RECOVER, RECOVER_SECONDS, Host, WrongAdapter, first_to_prepare
from harness.subjects.adapter.cluster import host_names
from harness.subjects.adapter.log import PRINT, Log
from harness.subjects.adapter.recipe import Recipe
from harness.subjects.hooks import AssumedHooks
from harness.subjects.restart_policy import NEVER
from harness.subjects.subject import Subject
from harness.support.errors import HostError, NotReady
from harness.support.output import say

CLIENT_LOG = "client.log"
UNFINISHED = "unfinished"
"""This file lies beside a disk until its `init_commands` have ended."""
RESTART_SECONDS = 3.0
"""The longest wait for a restarted instance.  Other faults may keep it from a quorum, and so from being ready."""


class AdapterControl(NodeControl):
    """`launch` starts an instance's programs, and `make_clock` gives their clock, if they are not this machine's."""

    def __init__(
        self,
        machines: LocalMachines,
        network: SwitchNetwork,
        subject: Subject,
        launch: Callable[[int, Launch, OnRestart], Process] | None = None,
        make_clock: Callable[[int], ServerClock] | None = None,
    ) -> None:
        plan = machines.plan
        self.network_name = f"run-{secrets.token_hex(8)}"
        self._machines, self._nodes, self._launch = machines, plan.cluster.nodes, launch or self._launch_here
        self._place, self._switch = network.place, network.call
        self.exits = Exits()
        self._listeners = network.listeners
        self.joined: dict[int, tuple[int, ...]] = {}
        """For each node that was added to the running cluster, the members at that time."""
        self._timeout_s = plan.operation_timeout_ns / 1e9
        self._reads = adapter_calls.ready_reads(plan, subject)
        self._scripted = plan.is_open
        # To see whom the clients dial delays their first answers, and only `check-subject` asks for it.
        self._client_arguments = [TIMED] if plan.campaign == CHECK_SUBJECT else [TIMED, UNWATCHED]
        self._idle = adapter_calls.idle_nodes(plan)
        self._recipes: dict[Path, Recipe] = {}
        self._clients: dict[int, ClientProcess] = {}
        self._skewed = range(plan.cluster.nodes) if plan.is_open else nodes_at_risk(Skew, plan)
        self._make_clock = make_clock or self._clock_here
        self._clocks: dict[int, ServerClock] = {}
        self._setups: dict[int, asyncio.Task[None]] = {}
        self._events: list[tuple[int, str, int, dict[str, Any]]] = []
        self._logs = [Log(partial(self._note, node)) for node in range(self._nodes)]
        self._outputs: dict[int, GrowingLog] = {}
        self._joins: dict[int, asyncio.Task[None]] = {}
        machines.logs.append(CLIENT_LOG)

    def _note(self, node: int, name: str, at: int, data: dict[str, Any]) -> None:
        self._events.append((node, name, at, data))

    def _is_server(self, instance: int) -> bool:
        return not self._machines.subjects[instance].kind.in_python

    def _read_logs(self) -> None:
        """A line of a server gets the time at which it is read here, which is up to a tenth of a second late."""
        for node in filter(self._is_server, range(self._nodes)):
            if (process := self._machines.processes.get(node)) is None:
                continue
            if text := self._outputs.setdefault(node, GrowingLog(process.log)).new_text():
                self._logs[node].write(PRINT, text, time.monotonic_ns())

    def take_events(self) -> list[tuple[int, str, int, dict[str, Any]]]:
        self._read_logs()
        events, self._events = self._events, []
        return events

    def agents(self) -> list[str]:
        return host_names(self._nodes, self._machines.plan.roles)

    def _host(self, instance: int) -> Host:
        host = host_of(self._machines, instance)
        return replace(host, _joined=self.joined[instance]) if instance in self.joined else host

    def clients_of(self, node: int) -> Process | None:
        if node not in self._clients:
            return None
        return self._clients[node].process if self._is_server(node) else self._machines.processes.get(node)

    def _recipe(self, instance: int) -> Recipe:
        file = self._machines.subjects[instance].adapter_file
        if file not in self._recipes:
            self._recipes[file] = Recipe(file, needs_command=self._machines.subjects[instance].kind.needs_command)
        return self._recipes[file]

    async def start(self) -> None:
        for node in range(self._nodes):
            await self.install(node)
        self._loop = asyncio.get_running_loop()
        order = RoleStart(self._machines.subjects[0], self._machines.present, lambda node, line: warn_once(line))
        await for_all(self._machines.present, partial(self._boot_in_order, order))
        await self._await_cluster()
        self.exits.is_up = True

    async def _boot_in_order(self, order: RoleStart, node: int) -> None:
        """Raises NotReady."""
        while not order.may_start(node, time.monotonic()):
            self._require_no_exit()
            if (failure := order.failure) is not None:
                problem = self.exits.with_last_exit(failure.node, failure.problem)
                raise NotReady(f"node {failure.node} {problem}", self._machines.processes[failure.node].log_tail())
            await asyncio.sleep(ATTEMPT_EVERY_S)
        await self._boot(node)
        if self._machines.subjects[node].start_in_turn:
            await self._until(node, partial(self.attempt, node, JOIN))
            order.note(node, None)
        while order.is_awaited(node):
            order.note_health(node, await self._why_not_healthy(node))
            await asyncio.sleep(ATTEMPT_EVERY_S)

    async def _why_not_healthy(self, node: int) -> str | None:
        """`supervision.role_start` has the rule."""
        if problem := self._why_not_up(node):
            return problem
        method = health_method(self._methods(node).__contains__, serves=node not in self._idle)
        if method != "ready" and not await asyncio.to_thread(self._switch, "has_server", node):
            return NOT_LISTENING
        return await self.attempt(node, method) if method else None

    def _why_not_up(self, instance: int) -> str | None:
        if (self._machines.home(instance) / UNFINISHED).exists():
            return "init_commands have not ended"
        process = self._machines.processes.get(instance)
        if isinstance(process, Restarting) and process.restarts and not process.up_for_s():
            return BETWEEN_STARTS
        return None

    def _exited(self, node: int, exit: Exit) -> None:
        """Another thread calls this when the node's policy is about to start it again."""
        is_asked = node not in self._idle or "ready" in self._methods(node)
        self._machines.tell(node, EXITED, self.exits.note_exit(node, exit, has_client=is_asked))
        if self._machines.subjects[node].start_in_turn:
            self._loop.call_soon_threadsafe(self._begin_to_join, node)

    def _begin_to_join(self, node: int) -> None:
        if node not in self._joins or self._joins[node].done():
            self._joins[node] = asyncio.ensure_future(self._join_again(node))

    async def observe_after_load(self) -> None:
        machines = self._machines
        if not self.exits.last_exits or not all(
            machines.runs(node) and not machines.paused(node) for node in range(self._nodes)
        ):
            return
        ended = {node: machines.processes[node] for node in list(self.exits.last_exits)}
        lives = {node: process for node, process in ended.items() if isinstance(process, Restarting)}
        last_look = LastLook(self.exits, lives, time.monotonic())
        while not last_look.is_over:
            await asyncio.sleep(ATTEMPT_EVERY_S)
            for node, data in last_look.look(time.monotonic()):
                machines.tell(node, STAYS_DOWN, data)

    async def _join_again(self, instance: int) -> None:
        """A restart does not wait for this task, because a fault may keep the node from its peers."""
        with suppress(WrongAdapter):  # the first start has reported it
            while self._machines.runs(instance) and await self.attempt(instance, JOIN):
                await asyncio.sleep(ATTEMPT_EVERY_S)

    async def _await_cluster(self) -> None:
        """Call each adapter's `setup`, and wait until the started nodes are ready.  Raises NotReady."""
        present = self._machines.present
        subjects = self._machines.subjects
        for first in adapter_calls.nodes_to_set_up(present, self._idle, subjects):
            await self._until(first, partial(self.attempt, first, "setup", subjects[first].start_s))
        await for_all(present, lambda node: self._until(node, partial(self._why_not_ready, node)))

    async def install(self, instance: int) -> None:
        if instance in self._clients:
            await self._clients.pop(instance).close()
        self._machines.home(instance).mkdir(exist_ok=True)
        await asyncio.to_thread(self._make_shared, instance)

    def _make_shared(self, instance: int) -> None:
        host = self._host(instance)
        if first_to_prepare(host, self._machines.subjects[instance].adapter_file):
            self._recipe(instance).prepare(host.nodes)

    def _clock(self, instance: int) -> ServerClock | None:
        """Only the nodes that a fault may skew get such a clock, because libfaketime slows them down."""
        if instance in self._skewed and instance not in self._clocks and (clock := self._make_clock(instance)):
            self._clocks[instance] = clock
        return self._clocks.get(instance)

    def _clock_here(self, instance: int) -> ServerClock | None:
        subject = self._machines.subjects[instance]
        if why_no_skew(subject):
            return None
        return LocalClock(subject, self._machines.home(instance), partial(self._machines.processes.get, instance))

    async def preset_clock(self, node: int, offset_ns: int) -> None:
        if (clock := self._clock(node)) is None:
            raise HostError(f"the clock of node {node} cannot be skewed")
        await asyncio.to_thread(clock.set, offset_ns)

    set_clock = preset_clock

    async def status(self, instance: int, timeout_s: float = REQUEST_TIMEOUT_S) -> Any:
        """Return the status as the kernel knows it.  A client's answer could come from another node."""
        if not self._machines.runs(instance) or self._machines.paused(instance):
            raise NoAnswer(f"node {instance} does not run")
        return {"state": "serving", "wall": await self._skewed_time(instance, timeout_s)}

    async def _skewed_time(self, node: int, timeout_s: float) -> int | None:
        """Return the wall clock (ns) of a skewed node, if it can be observed.  The server's own word is the best."""
        clock, client = self._clocks.get(node), self._clients.get(node)
        if clock is None or not clock.offset_ns:
            return None
        if not await asyncio.to_thread(clock.catch_up):
            await self._machines.delay_syncs(node, 0)  # a process has only one tracer; the slow disk soon comes back
            await asyncio.to_thread(clock.catch_up)
        if client is not None and "clock" in client.methods:
            seconds = (await client.call("(clock)", "clock", [], timeout_s, result=True)).value
            return int(seconds * 1e9) if isinstance(seconds, int | float) else None
        return await asyncio.to_thread(clock.read)

    def _spawn(self, node: int) -> None:
        host, recipe, data = self._host(node), self._recipe(node), self._machines.home(node) / DATA
        data.mkdir(mode=0o700, exist_ok=True)
        steps = [] if any(data.iterdir()) else recipe.init_commands(host)
        if steps and self._machines.subjects[node].image and self._launch != self._launch_here:
            raise WrongAdapter("init_commands is not for an image: let the image's entry point do these steps")
        if steps:
            (self._machines.home(node) / UNFINISHED).touch()
        recipe.write_files(host, data)
        environment = recipe.environment(host) | self._machines.environment(node)
        launch = self._place(node)._replace(commands=recipe.commands(host), environment=environment)
        launch = launch._replace(steps=steps, unfinished=str(host.data.parent / UNFINISHED))
        self._machines.run(node, self._launch(node, launch, partial(self._exited, node)))

    def _launch_here(self, instance: int, launch: Launch, on_restart: OnRestart) -> Process:
        def again() -> Process:
            environment = launch.environment | self._machines.environment(instance)
            return self._programs(instance, launch._replace(steps=[], environment=environment))

        return self._under_policy(instance, self._programs(instance, launch), again, on_restart)

    def _under_policy(
        self, instance: int, first: Process, again: Callable[[], Process], on_restart: OnRestart
    ) -> Process:
        """A policy does not hold for `init_commands`, which need an empty disk."""

        def is_exempt() -> bool:
            return (
                self._machines.is_exempt_from_policy(instance) or (self._machines.home(instance) / UNFINISHED).exists()
            )

        policy = self._machines.restart_policy(instance)
        if policy == NEVER:
            return first
        return RestartedPrograms(first, again, policy=policy, on_restart=on_restart, is_exempt=is_exempt)

    def _programs(self, instance: int, launch: Launch) -> Process:
        subject = self._machines.subjects[instance]
        commands, steps = (
            [[find_program(program, subject.directory), *words] for program, *words in given]
            for given in (launch.commands, launch.steps)
        )
        if clock := self._clock(instance):
            launch = clock.prepare(launch)
        launch = launch._replace(commands=commands, steps=steps, user=subject.user)
        confined = launch._replace(confinement=self._machines.confine(instance))
        return Programs(confined, log=self._machines.home(instance) / LOG)

    async def _boot(self, instance: int) -> None:
        """Start the instance's programs, and its clients unless they run."""
        has_client = self._recipe(instance).has_client(needed=instance % self._nodes not in self._idle)
        if (unfinished := self._machines.home(instance) / UNFINISHED).exists():  # a kill has interrupted the steps
            await self._machines.kill(instance, wipe=True)
            unfinished.unlink()
        await asyncio.to_thread(self._spawn, instance)
        if has_client and instance not in self._clients:
            log = self._machines.home(instance) / CLIENT_LOG
            client = self._clients[instance] = ClientProcess(
                self._place(instance), log, arguments=self._client_arguments
            )
            await client.open(self._machines.subjects[instance].adapter_file, self._host(instance))
            self._confirm_hooks(instance)

    def _confirm_hooks(self, instance: int) -> None:
        assumed = AssumedHooks(self._machines.subjects[instance], self._machines.plan)
        if error := assumed.difference(self._methods(instance)):
            self._note(instance % self._nodes, HOOK_UNCONFIRMED, time.monotonic_ns(), {"error": error})

    async def _await_setup(self, node: int) -> None:
        """A restart does not wait until the node is ready, so this task looks for the end of the set-up."""
        with suppress(WrongAdapter):  # the next operation reports it
            while self._machines.runs(node) and self._machines.is_in_setup(node) and self._clients:
                if await self._why_not_ready(node):
                    await asyncio.sleep(ATTEMPT_EVERY_S)
                else:
                    await self._machines.end_setup(node)

    async def restart(self, node: int) -> None:
        for tasks in (self._setups, self._joins):
            if task := tasks.pop(node, None):  # it still waits for the node's former process
                task.cancel()
        await self._boot(node)
        if self._machines.subjects[node].start_in_turn:
            self._begin_to_join(node)
        with suppress(TimeoutError):
            async with asyncio.timeout(RESTART_SECONDS):
                while self._machines.runs(node) and await self._must_wait_for(node):
                    await asyncio.sleep(ATTEMPT_EVERY_S)
                if self._scripted:
                    await self._machines.end_setup(node)
        if self._machines.is_in_setup(node):
            self._setups[node] = asyncio.ensure_future(self._await_setup(node))

    async def _must_wait_for(self, instance: int) -> bool:
        """A wait lengthens the fault and delays the next one, so wait only for what the next step needs.

        Twins, strangers and the nodes of a script get operations at once.  A skewed clock is read at once.
        """
        if self._scripted or instance >= self._nodes:
            return bool(await self._why_not_ready(instance))
        skewed = instance in self._clocks and self._clocks[instance].offset_ns != 0
        return skewed and await self._skewed_time(instance, RESTART_SECONDS) is None

    async def _until(self, node: int, attempt: Callable[[], Awaitable[str | None]]) -> None:
        """Repeat `attempt` until it returns no problem.  Raises NotReady."""
        seconds = self._machines.subjects[node].start_s
        until = time.monotonic() + seconds
        while True:
            problem = await attempt()
            self._require_no_exit()
            if problem is None:
                return
            if time.monotonic() > until and not self._may_need_longer(node):
                said = f"node {node} is not ready after {seconds:g} s (raise start_s to wait longer): {problem}"
                listeners = await asyncio.to_thread(self._listeners, node)
                advice = listener_advice(listeners, problem, in_compose=bool(self._machines.subjects[node].compose))
                raise NotReady(
                    self.exits.with_last_exit(node, "; ".join([said, *advice])),
                    self._machines.processes[node].log_tail(),
                )
            await asyncio.sleep(ATTEMPT_EVERY_S)

    def _require_no_exit(self) -> None:
        """Raises NotReady if a node has ended for good."""
        self._read_logs()
        for number, process in list(self._machines.processes.items()):  # a thread may be starting another node
            process.trim_log()
            if (code := process.exit_code()) is not None:
                raise process.failed_start(f"node {number}", code).after_exit_of(number)

    def _may_need_longer(self, node: int) -> bool:
        """Whether something else than the subject's `start_s` still gives the node time to start."""
        return False

    async def _why_not_ready(self, instance: int) -> str | None:
        """Ask the client's `ready`.  Without that method, the node must answer a read or list its members."""
        if problem := self._why_not_up(instance):
            return problem
        if instance % self._nodes in self._idle or "ready" in self._methods(instance):
            return await self.attempt(instance, "ready")
        if not self._reads:
            return await self.attempt(instance, adapter_calls.ready_action(self._machines.subjects[instance]))
        answer = await self.invoke(instance, self._reads[0])
        return answer.error and f"{self._reads[0].action}: {answer.error}"

    def _methods(self, instance: int) -> Sequence[str]:
        client = self._clients.get(instance)
        return () if client is None else (*client.methods, LISTENS)

    async def attempt(self, instance: int, method: str, timeout_s: float = ATTEMPT_SECONDS) -> str | None:
        """Call an optional method of the client.  Return one line if it raises an exception or returns False."""
        if method not in self._methods(instance):
            return None
        answer = await self._clients[instance].call(HARNESS, method, [], timeout_s, result=False)
        return adapter_calls.problem_of(method, answer)

    async def leave(self, node: int) -> None:
        """Give notice by the client.  The server may then end by itself, with exit code 0."""
        self._machines.leaving.add(node)
        if problem := await self.attempt(node, "leave"):
            raise NoAnswer(problem)

    async def invoke(self, instance: int, op: Op) -> Answer:
        """Carry out an operation by the instance's client.  Raises WrongAdapter."""
        if op.action == RECOVER and instance in self._clients:  # the clients outlive their server
            return await self._clients[instance].call(HARNESS, RECOVER, [], RECOVER_SECONDS, result=True)
        needs_no_server = is_method_call(op.action) and self._is_server(instance)
        if not (self._machines.runs(instance) or needs_no_server) or instance not in self._clients:
            return NOT_RUNNING
        if op.action == READY:
            return Answer("ok", await self._why_not_ready(instance) is None)
        host = None if op.object else self._host(instance)
        call = adapter_calls.call_of(op, host, self._timeout_s)
        answer = await self._clients[instance].call(*call)
        has_written = answer.outcome == "ok" and op.action != "read" and op.object
        if has_written and self._machines.is_in_setup(instance):
            await self._machines.end_setup(instance)  # the node serves, whatever `ready` says
        return adapter_calls.checked_answer(op, answer, host, self._machines.subjects[instance].adapter_file)

    def broken(self) -> str | None:
        """The clients of an asyncio program are the node itself, so their end is a crash."""
        for instance, client in self._clients.items():
            if not self._is_server(instance):
                continue
            client.process.trim_log()
            if (code := client.process.exit_code()) is not None:
                folder = self._machines.folder(instance)
                return f"the clients of {folder} ended (exit {code}): {client.process.last_words()}"
        return None

    async def stop(self) -> None:
        """Kill the servers: a cluster that stops all at once can wait long for its own members."""
        self._read_logs()
        for log in self._logs:
            log.close()
        clients, self._clients = self._clients.values(), {}
        kills = [self._machines.kill(instance, wipe=False) for instance in self._machines.processes]
        closings = [asyncio.to_thread(clock.close) for clock in self._clocks.values()]
        await asyncio.gather(*kills, *closings, *(client.close() for client in clients), return_exceptions=True)
        tasks = [*self._setups.values(), *self._joins.values()]
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


@cache
def warn_once(line: str) -> None:
    say(line, file=sys.stderr)
