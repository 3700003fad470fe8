"""Changes of a correct subject that leave it correct.  To add one, add a row to VARIATIONS."""

from __future__ import annotations

from collections.abc import Mapping
from string import Template
from typing import NamedTuple


class Style(NamedTuple):
    """How an adapter is written.  `method` is the text of each action, and `module` has them as `$methods`."""

    module: str
    method: str
    annotation: str = ""
    """What follows each parameter."""
    adapter: str = ""
    """If there is such a text for adapter.py, `module` becomes actions.py."""

    def files(self, methods: list[str]) -> dict[str, str]:
        module = Template(self.module).substitute(methods="".join(methods))
        if self.adapter:
            return {"adapter.py": self.adapter, "actions.py": module}
        return {"adapter.py": module}


PLAIN = Style(
    module="""\
from program.server import Server


class Actions:
    def __init__(self, server):
        self.server = server
$methods

async def start(node):
    return Actions(await Server(node).start())
""",
    method="""
    async def $action($parameters):
        return await self.server.call($arguments)
""",
)

ANNOTATED = Style(
    module="from __future__ import annotations\n\nfrom typing import Any\n\n" + PLAIN.module,
    method=PLAIN.method.replace("):", ") -> Any:"),
    annotation=": Any | dict[str, Any]",
)

COMMENTS = '''\
"""This program needs no command, and no Client.  As a server, it once had:

def command(node): ...

class Client:
    def add_member(self, node): ...
    def remove_member(self, node): ...
"""

# def sign(self, part): ...
'''

INHERITING = """\
import actions
from program.server import Server


class Actions(actions.Actions):
    pass


async def start(node):
    return Actions(await Server(node).start())
"""

BLOCKING = Style(
    module="""\
import asyncio
import threading

from program.server import Server


class Actions:
    def __init__(self, node):
        self.loop = asyncio.new_event_loop()
        threading.Thread(target=self.loop.run_forever, daemon=True).start()
        self.server = self.wait_for(Server(node).start())

    def wait_for(self, coroutine):
        return asyncio.run_coroutine_threadsafe(coroutine, self.loop).result()
$methods

def start(node):
    return Actions(node)
""",
    method="""
    def $action($parameters):
        return self.wait_for(self.server.call($arguments))
""",
)


class Variation(NamedTuple):
    options: Mapping[str, float] = {}
    """They replace the DEFAULTS of program/server.py."""
    style: Style = PLAIN
    needs_peers: bool = False
    needs_each_campaign: bool = False
    """Whether one campaign outside the opening may be the only one to show a wrong result.  Such a cell is slow."""
    with_large: bool = False
    """Whether the sweep has the time for the large campaigns."""


VARIATIONS = {
    "plain": Variation(),
    "timeout-1s": Variation({"timeout_s": 1.0}, needs_peers=True, needs_each_campaign=True),
    "timeout-5s": Variation({"timeout_s": 5.0}, needs_peers=True),
    "small-pool": Variation({"pool": 2}),
    "slow-starts": Variation({"each_start_s": 3.0}),
    "slow-first-start": Variation({"first_start_s": 45.0}),
    "fast-server": Variation({"work_s": 0.0}),
    "slow-server": Variation({"work_s": 0.25}),
    "long-poll": Variation({"empty_s": 2.0}),
    "large-campaigns": Variation(needs_each_campaign=True, with_large=True),
    "annotations": Variation(style=ANNOTATED),
    "brackets": Variation(style=PLAIN._replace(adapter="from actions import (\n    Actions,\n    start,\n)\n")),
    "comments": Variation(style=PLAIN._replace(module=COMMENTS + PLAIN.module)),
    "inheritance": Variation(style=PLAIN._replace(adapter=INHERITING)),
    "blocking": Variation(style=BLOCKING),
}
