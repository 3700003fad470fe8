"""Watches a mesh by its digests.  Nodes with equal roots have accepted the same commits."""

from __future__ import annotations

from collections.abc import Hashable, Sequence

from checkers.history import NOT_CONVERGED, Complete, FaultEvent, Invoke, NodeEvent
from faults.kinds.kill import Kill
from harness.backends.backend import Answer, Op
from harness.observers.mesh.acknowledged import Acknowledged
from harness.plan.plan import PlannedOperation
from harness.run.after_heal.observer import Observer
from harness.run.tasks import sleep

QUIESCE_POLLS_AN_INTERVAL = 4


class DigestObserver(Observer):
    """Compares roots instead of reads.  At the end, each node is asked for some of the certificates that it gave."""

    @property
    def poll_ns(self) -> int:
        return self.plan.cluster.gossip_interval_ns // QUIESCE_POLLS_AN_INTERVAL

    def probes(self) -> list[Op]:
        return [Op("", "", "digest")]

    def state(self, probe: Op, answer: Answer) -> Hashable:
        return str(answer.value["root"])

    def lacks_writes(self) -> bool:
        """A node's root covers each write that the node has acknowledged, so equal roots leave nothing to wait for."""
        return False

    async def explain(self) -> str:
        answers = await self.survey(self.plan.core, Op("", "", "status"), recorded=False)
        statuses = [f"node {node}: {status}" for node in sorted(answers) if (status := _words(answers[node]))]
        return "; ".join([NOT_CONVERGED, *statuses])

    async def final_reads(self) -> None:
        await super().final_reads()
        acknowledged = self._acknowledged()
        for node in self.plan.core:
            for commit in acknowledged.some_of(node):
                await self.survey([node], Op("", "", "certificate", commit), final=True)
        await self._recovery()

    async def _recovery(self) -> None:
        """Give the core nodes their time to become healthy.  They can be equal before that."""
        history, states, read = self.recorder.history, {}, 0
        until = self._backend.now() + (history.header.quorum.recovery_ns if history.header.quorum else 0)
        while self._backend.now() < until:
            for event in history.events[read:]:
                if type(event) is NodeEvent and event.name in ("started", "state") and event.node in self.plan.core:
                    states[event.node] = event.data.get("to")
            if all(state == "healthy" for state in states.values()):
                return
            read = len(history.events)
            await sleep(self._backend, self.poll_ns)

    def _acknowledged(self) -> Acknowledged:
        acknowledged = Acknowledged()
        kills = {fault.id: fault.fault.nodes for fault in self.plan.faults if isinstance(fault.fault, Kill)}
        for event in self.recorder.history.events if self.plan.cluster.roster else ():
            if type(event) is Invoke or type(event) is Complete:
                acknowledged.take(event)
            elif type(event) is FaultEvent and event.stage == "injected":
                if event.entry is not None and event.fault in kills:
                    kills[event.fault] = event.entry.nodes
                acknowledged.killed(kills.get(event.fault, ()))
        return acknowledged


def _words(answer: Answer) -> str:
    """Return a status in words, or why there is none."""
    if answer.outcome != "ok":
        return answer.error or "no answer"
    return ", ".join(f"{name} {value}" for name, value in answer.value.items() if isinstance(value, int | str))


def plan_digests(*, nodes: Sequence[int], interval_ns: int, load_ns: int, first_id: int) -> list[PlannedOperation]:
    """Return the operations of the observers.  Each node has one observer.

    An observer asks its node for the root and the value digest once in `interval_ns`.  The observers begin at different
    times.
    """
    times = [
        (at_ns, node)
        for place, node in enumerate(nodes)
        for at_ns in range(interval_ns * (place + 1) // len(nodes), load_ns, interval_ns)
    ]
    return [
        PlannedOperation(
            id=first_id + number,
            at_ns=at_ns,
            client=f"observer{node}",
            node=node,
            object="",
            type="",
            action="digest",
        )
        for number, (at_ns, node) in enumerate(sorted(times))
    ]
