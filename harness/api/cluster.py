"""A cluster that a test drives step by step.  The steps are stored as a plan, so they can be replayed and shrunk."""

from __future__ import annotations

import dataclasses
import time
from collections.abc import Awaitable, Callable, Iterable, Iterator
from functools import partial
from pathlib import Path
from types import TracebackType
from typing import Any, Self, TypeVar

import msgspec
from msgspec.structs import replace

from checkers.compose import check
from checkers.history import Header, History, Level
from faults.fault import Fault
from faults.kinds.client_toxic import ClientToxicSpec
from faults.kinds.disk import DiskError
from faults.kinds.kill import DiskFate
from faults.kinds.upgrade import Version
from faults.roles import read_finally, size_of
from harness.api.campaigns import PathLike, by_reference, campaign, require_possible, where_in_project
from harness.api.drivers import Driver, RunEnded, ThreadDriver
from harness.api.results import result_of
from harness.api.script import LOAD_NS_MAX, Script, absence, seat
from harness.backends.registry import BACKENDS
from harness.backends.support import possible
from harness.explain.render import failing_anomalies, outcome_line
from harness.explain.summary import summary_lines
from harness.fit.fit import plan_for
from harness.fit.runnable.obstacles import fault_obstacles
from harness.plan.campaign import Transport
from harness.plan.check import check_nodes, check_plan
from harness.plan.members import CHECK as MEMBERSHIP
from harness.plan.members import MEMBERS
from harness.plan.method_calls import write_arguments
from harness.plan.plan import SCRIPT_SHOWS, Plan
from harness.plan.start_date import FIRST_DATE
from harness.plan.workloads import WORKLOADS
from harness.plan.workloads.workload import Workload
from harness.project import find_project
from harness.run.execution import Result, import_code, store_outcome
from harness.run.records.header import header_for
from harness.run.records.recorder import Recorder
from harness.run.records.store import RunDirectory
from harness.run.runner import Runner
from harness.run.target import is_replayable
from harness.shrink.smallest import AT_ONCE_S, knhk, smallest_lines, unshrunk_lines
from harness.support.errors import HostError, RunBroken, require
from harness.support.frozen_time import keep_real_time
from harness.support.output import plain_lines
from harness.support.redaction import redacted_prints

__tracebackhide__ = True  # pytest shows the line of the test instead
T = TypeVar("T")


class CheckFailed(AssertionError):
    """The verdict is not valid, or the nodes did not converge.  The message is the explanation."""


class Active:
    """A fault or a workload that has begun.  It ends with its `with` block, by `stop`, or with the run."""

    def __init__(self, stop: Callable[[], None]) -> None:
        self.stop = stop

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        if kind is None or issubclass(kind, Exception):
            self.stop()


class RemoteClient:
    """Has the methods of the user's `Client` on one node.  They run there, and return or raise here."""

    def __init__(self, call: Callable[..., Any]) -> None:
        self.__call = call

    def __getattr__(self, method: str) -> Callable[..., Any]:
        if method.startswith("_"):  # Python and pytest look for such names
            raise AttributeError(method)
        return partial(self.__call, method)


class NodeClient:
    """The client of one node: `cluster[0]`."""

    def __init__(self, cluster: Cluster, number: int) -> None:
        self._cluster = cluster
        self.number = number
        self.client = RemoteClient(self._call)

    def _call(self, method: str, /, *arguments: Any, **keywords: Any) -> Any:
        cluster = self._cluster
        answer = cluster._step(partial(cluster._script.call, self.number, method, write_arguments(arguments, keywords)))
        return result_of(method, answer, cluster.where.subject.on_node(self.number).adapter_file)

    def invoke(
        self,
        action: str,
        value: Any = None,
        *,
        object: str | None = None,
        type: str | Workload | None = None,
        level: Level = "local",
    ) -> Any:
        """Send an operation, and return its result.  Raises OperationFailed.

        `type` is needed once for each object, unless the subject has only one.  The default object is named like its
        type.  With `object=""`, the actions "members" and "leader" ask the node itself.
        """
        script = self._cluster._script
        named = by_reference(type, script.directories)
        return self._cluster._step(partial(script.invoke, self.number, action, value, object, named, level))


class Cluster:
    """Starts the nodes.  End the run by `check`, by `close`, or by a `with` block.

    `settings` are the keys of a campaign's `[cluster]`, and `network` and `checks` are as in a campaign.  `byzantine`
    are the nodes that the method of this name may use.  Subject, backend and store are by default the project's.

    The nodes in `late` start only by `join`.  With `small_frames`, links drop frames of more bytes.
    """

    def __init__(
        self,
        nodes: int = 4,
        *,
        seed: int = 0,
        subject: PathLike | None = None,
        backend: str | None = None,
        transport: Transport | None = None,
        store: PathLike | None = None,
        name: str = "script",
        byzantine: Iterable[int] = (),
        late: Iterable[int] = (),
        small_frames: int | None = None,
        checks: Iterable[Any] = (),
        network: dict[str, Any] | None = None,
        operation_timeout_ms: float = 1000.0,
        **settings: Any,
    ) -> None:
        keep_real_time()
        self.result: Result | None = None
        self.where = where = where_in_project(subject, backend, transport)
        roles = where.subject.layout
        nodes = size_of(roles) or nodes
        self._begun, self._broken, self._open = time.perf_counter(), "", True
        types = sorted(where.subject.types, key=lambda name: name not in WORKLOADS)
        transports = [transport or min(where.subject.transports)]
        described = campaign(
            name,
            SCRIPT_SHOWS,
            cluster={"nodes": nodes, "transports": transports, "deadline_s": where.subject.deadline_s, **settings},
            network=network or {},
            load={"duration_s": 0.001, "operation_timeout_ms": operation_timeout_ms},
            workloads=[{"type": type} for type in types[:1]],
            faults=[] if small_frames is None else [{"fault": "small-frames", "bytes": small_frames}],
            checks=[entry if isinstance(entry, dict) else {"name": entry} for entry in checks],
        )
        seats = tuple(sorted(set(byzantine)))
        described = replace(described, core=read_finally(roles, [node for node in range(nodes) if node not in seats]))
        plan = plan_for(described, seed, where, source=name)
        if absent := sorted(set(late)):
            check_nodes(absent, plan.core, name, "late")
        initial = (*plan.faults, *map(absence, absent))
        plan = replace(plan, objects=(), operations=(), faults=(*map(seat, seats), *initial), load_ns=LOAD_NS_MAX)
        plan = replace(plan, recovery=None, quiet=None, warm_up_ns=None)  # a script says itself what must work
        plan = replace(plan, start_date=FIRST_DATE)  # a script may name times
        if not types and MEMBERS not in where.subject.offers:  # without data, a campaign would judge the members
            plan = replace(plan, checks=tuple(entry for entry in plan.checks if entry.name != MEMBERSHIP))
        check_plan(plan, name)
        require_possible(replace(plan, faults=tuple(replace(fault, required=True) for fault in plan.faults)), where)
        self._directory = RunDirectory.in_store(Path(store or find_project().store).absolute(), name, seed)
        self._backend = BACKENDS[where.backend].make(plan, where.subject, self._directory.nodes())
        obstacles_to = partial(fault_obstacles, plan, where.backend, where.subject)
        self._runner = Runner(plan, self._backend, Recorder(self._header(plan)), obstacles_to=obstacles_to)
        self._script = Script(described, self._runner, where)
        self._driver = (Driver if BACKENDS[where.backend].virtual_time else ThreadDriver)(self._runner)
        try:
            with redacted_prints():
                self._driver.start()
        except HostError as error:
            raise error.as_bad_input(name, where.backend) from None
        if initial:
            self._step(self._script.begin)

    def __len__(self) -> int:
        return self._runner.plan.cluster.nodes

    def __getitem__(self, number: int) -> NodeClient:
        if not -len(self) <= number < len(self):
            raise IndexError(f"no node {number}; nodes are 0 to {len(self) - 1}")
        return NodeClient(self, number % len(self))

    def __iter__(self) -> Iterator[NodeClient]:
        return (self[number] for number in range(len(self)))

    @property
    def now(self) -> float:
        """Seconds since the start, on the run's clock."""
        return self._backend.now() / 1e9

    @property
    def path(self) -> Path:
        """The directory in which the run is stored."""
        return self._directory.path

    def sleep(self, seconds: float) -> None:
        self._step(partial(self._script.sleep, seconds))

    def converge(self, within_s: float | None = None) -> None:
        """Wait until all correct nodes are equal, by default up to the run's deadline.  Raises CheckFailed."""
        if (problem := self._step(partial(self._script.converge, within_s))) is not None:
            raise CheckFailed(problem)

    def workload(self, type: str | Workload | None = None, *, duration_s: float = 60.0, **fields: Any) -> Active:
        """Start clients in the background, for at most `duration_s`.  `fields` are those of a `[[workloads]]` table."""
        table = by_reference({"type": type, **fields}, self._script.directories)
        index = self._step(partial(self._script.start_workload, table, duration_s))
        return self._active(partial(self._script.stop_workload, index))

    def fault(self, kind: str | type[Fault], **fields: Any) -> Active:
        """Start any fault, also a user's.  `fields` are those of its `[[faults]]` table.  Raises Unsupported."""
        table = by_reference({"fault": kind, **fields}, self._script.directories)
        name, problem = self._step(partial(self._script.inject, table))
        if problem is not None:
            raise CheckFailed(f"{table['fault']} could not be put in force: {problem}")
        return self._active(partial(self._script.lift, [name]))

    def partition(self, *groups: Iterable[int], **fields: Any) -> Active:
        """Separate the groups from each other, or one group from all other nodes.  `shape` and `links` work, too."""
        listed = [list(group) for group in groups]
        if len(listed) == 1:
            listed.append([node for node in range(len(self)) if node not in listed[0]])
        return self.fault("partition", **{"groups": listed or None, **fields})

    def link(self, **fields: Any) -> Active:
        """Disturb links with the fields of the fault `link`, such as `latency_ms`, `loss`, `reorder` or `replay`."""
        return self.fault("link", **fields)

    def toxic(self, type: str, *nodes: int, **fields: Any) -> Active:
        """Disturb the connections of clients to their own node, by default on all nodes.

        `type` is "latency", "timeout" or "reset_peer".  `fields` has its attributes, and the fields of `client-toxic`.
        """
        table = {name: value for name, value in fields.items() if name in ClientToxicSpec.__struct_fields__}
        attributes = {name: value for name, value in fields.items() if name not in table}
        table["attributes"] = {**table.get("attributes", {}), **attributes}
        if not nodes and table.keys().isdisjoint(("pick", "role", "leader")):
            nodes = tuple(range(len(self)))
        return self._on_nodes("client-toxic", nodes, type=type, **table)

    def kill(self, *nodes: int, disk: DiskFate = "keep", **fields: Any) -> Active:
        """Kill nodes.  They start again when the fault ends."""
        return self._on_nodes("kill", nodes, disk=disk, **fields)

    def pause(self, *nodes: int, **fields: Any) -> Active:
        return self._on_nodes("pause", nodes, **fields)

    def disconnect(self, *nodes: int, **fields: Any) -> Active:
        return self._on_nodes("disconnect", nodes, **fields)

    def skew(self, *nodes: int, offset_ms: float, **fields: Any) -> Active:
        return self._on_nodes("skew", nodes, offset_ms=offset_ms, **fields)

    def byzantine(self, *nodes: int, strategy: str, **fields: Any) -> Active:
        return self._on_nodes("byzantine", nodes, strategy=strategy, **fields)

    def join(self, *nodes: int) -> None:
        """Start nodes that the cluster has as `late`."""
        self._step(partial(self._script.join, nodes))

    def leave(self, *nodes: int, notice: bool = True, **fields: Any) -> None:
        """End nodes for good."""
        self._on_nodes("leave", nodes, notice=notice, **fields)

    def upgrade(self, *nodes: int, to: Version = "current", **fields: Any) -> None:
        """Stop nodes, and start them as another version: at once, or after `duration_s`."""
        down = self._on_nodes("upgrade", nodes, to=to, **fields)
        if "duration_s" not in fields:
            down.stop()

    def restore(self, *nodes: int, **fields: Any) -> Active:
        """Copy the disks now.  When the fault ends, the nodes restart from the copies."""
        return self._on_nodes("restore", nodes, **fields)

    def disk(self, *nodes: int, error: DiskError = "full", **fields: Any) -> Active:
        """Make the nodes' writes fail."""
        return self._on_nodes("disk", nodes, error=error, **fields)

    def stranger(self, *nodes: int, **fields: Any) -> Active:
        """Run nodes of another cluster at the addresses of these nodes."""
        return self._on_nodes("stranger", nodes, **fields)

    def heal(self) -> None:
        """End all faults."""
        self._step(partial(self._script.lift, None))

    def check(self, *, shrink: bool = True) -> Result:
        """End the run like `close`.  Raises CheckFailed unless the verdict is valid, with the smallest schedule."""
        result, path = self.close(), self._directory.path
        if result.as_expected:
            return result
        anomalies = failing_anomalies(result.verdict) if shrink else []
        smallest = smallest_lines(result.plan, anomalies, where=self.where, beside=path, budget_s=AT_ONCE_S)
        summary = [outcome_line(result), *summary_lines(result.history, result.verdict)]
        if is_replayable(path):
            summary.append(f"more: {knhk('show', path)}")
        raise CheckFailed(plain_lines([*summary, *(smallest or unshrunk_lines(result.plan, path, self.where))]))

    def close(self) -> Result:
        """End all faults, do the final reads, and stop the nodes.  Judge the history, and store the run."""
        if self.result is None:
            self._open = False
            try:
                self._driver.call(partial(self._script.end, self._driver.gap_ns))
                self._driver.finish()
            except (RunEnded, RunBroken, HostError) as error:
                self._broken = self._broken or str(error)
            finally:
                self._driver.abort()
            self.result = self._judge(self._script.plan())
        return self.result

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, _: TracebackType | None) -> None:
        """Check the run, unless it has ended or the block has failed."""
        if error is None and self.result is None:
            self.check()
        elif error is not None and self.result is None:
            if not isinstance(error, Exception):
                self._driver.abort()
            self.close()
            if is_replayable(self._directory.path):
                error.add_note(f"replay the steps: {knhk('replay', self._directory.path)}")

    def _on_nodes(self, kind: str, named: tuple[int, ...], **fields: Any) -> Active:
        return self.fault(kind, **{"nodes": named or None, **fields})

    def _active(self, stop: Callable[[], Awaitable[None]]) -> Active:
        return Active(lambda: self._step(stop) if self._open else None)

    def _step(self, step: Callable[[], Awaitable[T]]) -> T:
        require(self._open, self._runner.plan.campaign, "", "the run has ended; `check` and `close` come last")
        try:
            with redacted_prints():
                return self._driver.call(step)
        except (RunEnded, RunBroken) as error:
            self._broken = str(error)
        except HostError as error:
            self._broken = str(error)
            raise error.as_bad_input(self._runner.plan.campaign, self.where.backend) from None
        self.check(shrink=False)
        raise CheckFailed("the run has ended early")

    def _header(self, plan: Plan) -> Header:
        capabilities = possible(BACKENDS[self.where.backend].support(plan, self.where.subject))
        return header_for(plan, self._backend, capabilities, msgspec.to_builtins(plan), self.where.subject)

    def _judge(self, plan: Plan) -> Result:
        if self._broken:
            self._runner.recorder.broken(self._broken, self._backend.now())
        history, backend = History(self._header(plan), self._runner.recorder.history.events), self._backend
        custom = import_code(plan, self.where.subject)
        verdict = check(history, custom=custom)
        wall_s = time.perf_counter() - self._begun
        result = Result(
            plan, history, verdict, backend.trace_hash(), wall_s, self.now, backend.drift(), path=self._directory.path
        )
        store_outcome(result, self._directory)
        return dataclasses.replace(result, unstored=self._directory.unstored)
