"""Keeps a program's packets in the simulation, on a machine that allows no namespaces.

With namespaces, the run has a real network of its own, with only the loopback device.  Without them, real sockets would
reach the machine's network.  So each life of a program gets the simulated sockets of a server that has no peers.
"""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from random import Random

from harness.backends.simulator.lockstep.kernel.machine.sockets import Sockets
from harness.backends.simulator.lockstep.kernel.machine.wires import Wires
from harness.backends.simulator.lockstep.network import Interface
from harness.backends.simulator.loop import Loop
from harness.backends.simulator.tcpip.stack import Lan
from harness.subjects.adapter.cluster import cluster_of


class Loopback:
    """`calls` are for the `Program`.  `settle` lets it run."""

    def __init__(self, loop: Loop, directory: Path, settle: Callable[[], None]) -> None:
        (place,) = cluster_of(1, (), directory, None, {})
        self._network = Interface(loop, place, Lan(), Random(0), transmit=_no_peer)
        self._network.programs.append(self)
        self._settle = settle
        self.wires = Wires()
        self._sockets = Sockets(self._network.pairs, self.wires)
        self.calls = self._sockets.calls({})

    def flush(self) -> None:
        """Call this when the program waits."""
        self._sockets.flush()
        self.wires.has_news = False

    def has_input(self) -> bool:
        return self.wires.has_news

    def catch_up(self) -> None:
        if self.wires.has_news:
            self._settle()

    def close(self) -> None:
        """Call this when the program has ended."""
        self.flush()
        self._network.remove(self)
        self._network.pairs.close()
        self.wires.close()


def _no_peer(agent: bytes, frame: bytes) -> None:
    raise AssertionError("a machine without peers sends nothing")
