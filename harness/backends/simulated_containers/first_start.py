"""The meshes for a warm start: one makes the files of a first start, and one begins with them.

The first start has a fixed plan, and no client.  So its files depend only on the images and on the project.
"""

from __future__ import annotations

from collections.abc import Mapping
from hashlib import sha256
from os import stat_result
from pathlib import Path

from harness.backends.simulated_containers import kept_files
from harness.backends.simulated_containers.project import ProjectMesh
from harness.backends.simulator.forked.remote import Remote
from harness.backends.simulator.lockstep.kernel.machine.file_facts import FileTimes
from harness.backends.simulator.lockstep.remote import LockstepRemote
from harness.plan.limits import SECOND
from harness.plan.plan import Plan
from harness.subjects.images.cache import Image
from harness.subjects.subject import Subject
from harness.support.errors import NotReady

SETTLING_S_MAX = 120.0
DIGEST_SHOWN = 12


class _WithoutClients(ProjectMesh):
    def has_client(self, number: int) -> bool:
        return False

    def prepare(self, number: int) -> None:
        """The adapter is not even imported."""


class FirstStart(_WithoutClients):
    def __init__(self, file: Path, images: Mapping[str, Image], plan: Plan, subject: Subject, directory: Path) -> None:
        self._times = FileTimes()
        super().__init__(images, plan, subject, directory)
        self._file = file

    def stop_and_keep_files(self) -> None:
        """Without a health check, only `start_s` tells when a service has prepared its files.  Raises NotReady."""
        loop = self.backend.loop
        self.backend.run(loop.now + int(min(self.subject.start_s, SETTLING_S_MAX) * SECOND))
        if not all(node.service is not None and node.service.is_up() for node in self.nodes):
            raise NotReady("a service has ended soon after its start")
        for node in self._dependents_first():  # as `docker compose stop` does
            self.machines[node].terminate(self.backend.stop)
            if self.machines[node].node is not None:
                self.backend.run()
            self.machines[node].kill("keep")
        stopped_at = self.wall_start.start_ns + loop.now

        def time_of(status: stat_result) -> int:
            return stopped_at if self._times.is_real(status) else status.st_mtime_ns

        tops = [*self.stores.values(), *(machine.files.layer for machine in self.machines)]
        try:
            self._file.write_bytes(kept_files.packed(self.directory, tops, time_of))
        except (OSError, kept_files.TooLarge) as error:
            raise NotReady(f"its files cannot be kept: {error}") from None

    def _dependents_first(self) -> list[int]:
        in_order = (self.members.index(member) for member in reversed(self.project.in_build_order()))
        return [number for number in in_order if number < len(self.project.nodes)]


def keep_files(remote: Remote) -> None:
    """The job for a `FirstStart`."""
    assert isinstance(remote, LockstepRemote) and isinstance(remote.mesh, FirstStart)
    remote.start(lambda *event: None)
    remote.mesh.stop_and_keep_files()


class WarmStart(ProjectMesh):
    """It begins up to a day after the first start, as a second `docker compose up` would."""

    has_another_way_to_start = True

    def __init__(self, file: Path, images: Mapping[str, Image], plan: Plan, subject: Subject, directory: Path) -> None:
        super().__init__(images, plan, subject, directory)
        self._file = file

    def _begin(self) -> None:
        content = self._file.read_bytes()
        digest = sha256(content).hexdigest()[:DIGEST_SHOWN]
        (self.directory / "shared").mkdir(exist_ok=True)
        kept_files.unpack(content, self.directory)
        self.wall_start.delay_for_second_start(self.directory)
        self.machines[0].log_note(f"the project starts with the files of an earlier start ({digest})")
        super()._begin()


class TrialOfWarmStart(_WithoutClients, WarmStart):
    has_another_way_to_start = False
