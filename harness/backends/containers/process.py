"""The containers of one node, from a start by the harness until its kill.  To the machines they are one process.

The engine's own restart policy is switched off, because its delay doubles with each exit, and would outlast the
deadline after a long fault.  `local.restarting` carries the policy out.
"""

from __future__ import annotations

from itertools import count

from harness.backends.containers.container import Container
from harness.backends.local.restarting import Restarting

_lives = count(1)


class NodeContainers(Restarting[Container]):
    """Call `start` once."""

    def start(self) -> None:
        self.life = next(_lives)
        super().start()

    @property
    def containers(self) -> list[Container]:
        return self.parts

    @property
    def lost(self) -> str | None:
        """One line if the engine has failed to restart a container, or to report its end."""
        return self.problem or next((container.lost for container in self.containers if container.lost), None)
