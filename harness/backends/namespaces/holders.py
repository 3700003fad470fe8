"""The handler of the fault `pause-holder`.  The run's clients already send nothing; this stops their keep-alives."""

from __future__ import annotations

import asyncio
import signal
from typing import cast

from faults.fault import Proof
from faults.kinds.pause_holder import IN_NODE, PauseHolder
from harness.backends.local.machines import LocalMachines
from harness.backends.local.processes import Process, stop_or_continue
from harness.backends.namespaces.control import AdapterControl
from harness.backends.real.handler import Handler, HandlerContext
from harness.support.errors import HostError

WAIT_S = 5.0


class OnClientProcesses(Handler):
    def __init__(self, context: HandlerContext) -> None:
        super().__init__(context)
        self._stopped: dict[str, Process] = {}

    async def inject(self, name: str, fault: PauseHolder) -> Proof:
        if (process := cast(AdapterControl, self.control).clients_of(fault.node)) is None:
            raise HostError("the clients' process does not run")
        if process is cast(LocalMachines, self.machines).processes.get(fault.node):
            return IN_NODE
        self._stopped[name] = process
        await self._signal(process, signal.SIGSTOP)
        return {"clients": "stopped by SIGSTOP"}

    async def lift(self, name: str, fault: PauseHolder) -> Proof:
        still = name not in self._stopped or await asyncio.to_thread(self._stopped[name].stopped)
        await self.clean_up(name, fault)
        return {"bites": int(still)}

    async def clean_up(self, name: str, fault: PauseHolder) -> None:
        process = self._stopped.pop(name, None)
        if process is not None and process not in self._stopped.values():
            await self._signal(process, signal.SIGCONT)

    async def _signal(self, process: Process, number: signal.Signals) -> None:
        if not await asyncio.to_thread(stop_or_continue, process, number, wait_s=WAIT_S):
            raise HostError(f"the clients' process did not follow {number.name}")
