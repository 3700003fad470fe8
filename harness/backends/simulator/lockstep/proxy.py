"""The backend for programs in any language, in the harness's process."""

from __future__ import annotations

import socket
import sys
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from harness.backends.simulator.forked.channel import HarnessEnd
from harness.backends.simulator.forked.origin import Origin, origin_environment
from harness.backends.simulator.forked.proxy import ForkedBackend
from harness.plan.plan import Plan
from harness.subjects.subject import Subject

if TYPE_CHECKING:
    from harness.backends.simulator.lockstep.host import LockstepMesh

MakeMesh = Callable[[Plan, Subject, Path], "LockstepMesh"]
"""Is called in the run's process, with the run's directory.  Pickle must find it by its name."""

_origin: Origin | None = None


class LockstepBackend(ForkedBackend):
    """The run can see `folders`, even if they lie where it has its own directory."""

    def __init__(self, plan: Plan, subject: Subject, make_mesh: MakeMesh, *, folders: Sequence[Path] = ()) -> None:
        super().__init__(plan, subject)
        self._folders = folders
        self._make_mesh = make_mesh

    def _new_run(self, imports: Sequence[str]) -> HarnessEnd:
        maker = self._make_mesh.func if isinstance(self._make_mesh, partial) else self._make_mesh
        request = " ".join([*imports, maker.__module__])
        channel = HarnessEnd()
        try:
            socket.send_fds(_running_origin().socket, [request.encode()], channel.descriptors)
        except BaseException:
            channel.close()
            raise
        channel.handed_over()
        channel.send([str(Path(entry).absolute()) for entry in sys.path])
        folders = self._folders if self._look is None else [*self._folders, self._look.folder]
        channel.send((self.subject, self._make_mesh, folders))
        return channel

    def second_run(self) -> LockstepBackend:
        return LockstepBackend(self.plan, self.subject, self._make_mesh, folders=self._folders)


def _running_origin() -> Origin:
    """One origin serves all subjects, because it imports nothing of theirs."""
    global _origin
    environment = origin_environment()
    if _origin is None or not _origin.suits(environment):
        _origin = Origin(str(__package__), environment)
    return _origin
