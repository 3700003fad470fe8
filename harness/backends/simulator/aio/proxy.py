"""The backend for an asyncio program, in the harness's process.  It imports nothing that patches."""

from __future__ import annotations

from collections.abc import Sequence

from harness.backends.simulator.aio.launcher import Launcher, launcher_for
from harness.backends.simulator.aio.trace import split_with_ports
from harness.backends.simulator.forked.channel import HarnessEnd
from harness.backends.simulator.forked.proxy import ForkedBackend
from harness.backends.simulator.forked.trace import first_difference
from harness.plan.plan import Plan
from harness.subjects.subject import Subject


class AsyncioBackend(ForkedBackend):
    must_repeat = True  # what does not repeat has escaped the patches, and so may escape the faults

    def __init__(self, plan: Plan, subject: Subject) -> None:
        super().__init__(plan, subject)
        self.wants_spares = True
        self.spares_from: Launcher | None = None
        """The launcher, if it has given `spares` to this run."""
        self._launcher: Launcher | None = None

    def _new_run(self, imports: Sequence[str]) -> HarnessEnd:
        self._launcher = self._launcher or launcher_for(self.plan, self.subject, imports)
        with_spares = self.wants_spares and self._launcher.may_use_spares()
        channel, has_spares = self._launcher.new_run(imports, with_spares=with_spares)
        self.spares_from = self._launcher if has_spares else None
        return channel

    def second_run(self, *, with_spares: bool = True) -> AsyncioBackend:
        second = AsyncioBackend(self.plan, self.subject)
        second.wants_spares = with_spares and self.spares_from is not None
        return second

    def difference_to(self, second: ForkedBackend) -> str:
        return first_difference(self.trace, second.trace, split_with_ports)

    def _note_finished(self) -> None:
        super()._note_finished()
        if self._launcher is not None:
            self._launcher.finished_runs += 1

    def stop(self) -> None:
        super().stop()
        if self._channel is None:
            self._launcher = None
