"""An adapter whose clients do nothing, so that only the harness's own work is measured."""

from __future__ import annotations

from typing import Any


def command(node: Any) -> str:
    return "sleep 3600"


class Client:
    """Reads block, so they run in the client's thread.  Writes run on the event loop."""

    def __init__(self, node: Any) -> None:
        pass

    def read(self, key: str) -> None:
        pass

    async def write(self, key: str, value: Any) -> None:
        pass

    async def cas(self, key: str, old: Any, new: Any) -> None:
        pass
