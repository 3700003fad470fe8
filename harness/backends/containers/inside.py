"""What the machines do to the processes inside their containers, and what they measure of them.

The harness may not see these processes.  So sidecars carry out the faults, and the engine gives the numbers.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterable
from pathlib import Path

from faults.kinds.disk import Disk
from faults.kinds.skew import Skew
from faults.kinds.slow_disk import SlowDisk
from harness.backends.containers.clock import ContainerClock
from harness.backends.containers.sidecar import Sidecar
from harness.backends.containers.usage import ProcessorTime, resident_bytes
from harness.backends.docker.leftovers import runner_name
from harness.backends.docker.workshop import Workshop

NEED_A_SIDECAR = (Skew, SlowDisk, Disk)


class Inside:
    """`containers_of` returns the ids of an instance's present containers.  Methods block, and raise HostError."""

    def __init__(self, workshop: Workshop, directory: Path, containers_of: Callable[[int], list[str]]) -> None:
        self._workshop, self._directory, self._containers_of = workshop, directory, containers_of
        self._sidecars: dict[str, Sidecar] = {}
        self._lock = threading.Lock()
        self._processor_time = ProcessorTime(workshop.client)
        self.slowed: set[int] = set()
        """The instances whose syncs are delayed."""

    def _sidecars_of(self, instance: int) -> list[Sidecar]:
        containers = self._containers_of(instance)
        with self._lock:
            for container in containers:
                if container not in self._sidecars:
                    self._sidecars[container] = Sidecar(self._workshop, container, self._directory)
            return [self._sidecars[container] for container in containers]

    def prepare(self, instance: int) -> None:
        for sidecar in self._sidecars_of(instance):
            sidecar.start()

    def clock(self, instance: int) -> ContainerClock:
        return ContainerClock(lambda: self._sidecars_of(instance))

    def delay_syncs(self, instance: int, delay_ms: float) -> int:
        """See `Sidecar.delay_syncs`."""
        if delay_ms:
            self.slowed.add(instance)
        delayed = sum(sidecar.delay_syncs(delay_ms) for sidecar in self._sidecars_of(instance))
        if not delay_ms:
            self.slowed.discard(instance)
        return delayed

    def fail_writes(self, instance: int, *, failing: bool) -> None:
        for sidecar in self._sidecars_of(instance):
            sidecar.fail_writes(failing=failing)

    def resident_bytes(self, instance: int) -> int:
        return sum(resident_bytes(self._workshop.client, container) for container in self._containers_of(instance))

    def unseen_cpu_ns(self, instances: Iterable[int]) -> int:
        """Outside the runner, the harness sees the containers' processes and counts them itself.  Does not block."""
        if runner_name() is None:
            return 0
        containers = [container for instance in instances for container in self._containers_of(instance)]
        return self._processor_time.used_ns(containers)

    def close(self) -> None:
        for sidecar in self._sidecars.copy().values():
            sidecar.close()
