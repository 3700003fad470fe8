"""Changes of a correct subject.  Most leave it correct.  To add one, add a row to VARIATIONS."""

from __future__ import annotations

from collections.abc import Mapping
from string import Template
from typing import NamedTuple

from verdicts.whole_programs import COUNTER, MEMBER_HOOKS, PRIMARY, SQLITE, UNSIGNED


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
    only: tuple[str, str] | None = None
    """The one system and type that it is for."""
    settings: str = ""
    """Lines of the subject's file, in place of those of the system."""
    further_type: str = ""
    breaks: str = ""
    """The promise that it breaks, if any."""
    accepted: Mapping[str, float] | None = None
    """The `options` of an earlier version, whose failure is accepted before the sweep."""


def whole_program(text: str, hooks: str = "") -> Style:
    return Style(module=text.replace("$hooks", hooks), method="")


ONE_SET, ONE_COUNTER, THREE_SETS = ("single", "gset"), ("single", "gcounter"), ("gossip", "gset")
WITH_PRIMARY = """\
nodes = 3
majority = false
networked = false
route = "leader"
unclaimed = ["leaves"]
"""
OFFERS_LEADER = WITH_PRIMARY + 'offers = ["leader"]\n'
BYZANTINE = 'nodes = 4\ntolerates = ["byzantine"]'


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
    "sqlite": Variation({"syncs": True}, whole_program(SQLITE), only=ONE_SET),
    "sqlite-no-sync": Variation(
        {"syncs": False}, whole_program(SQLITE), only=ONE_SET, breaks="an acknowledged write survives a power loss"
    ),
    "accepted-loss": Variation({"doubles": False}, whole_program(COUNTER), only=ONE_COUNTER, accepted={}),
    "accepted-loss-and-doubling": Variation(
        {"doubles": True},
        whole_program(COUNTER),
        only=ONE_COUNTER,
        accepted={"doubles": False},
        breaks="an acceptance covers only the anomalies of its run",
    ),
    "unsigned": Variation(
        style=whole_program(UNSIGNED),
        only=THREE_SETS,
        settings=BYZANTINE,
        breaks="a Byzantine node cannot forge a write",
    ),
    "refusing-followers": Variation(style=whole_program(PRIMARY), only=THREE_SETS, settings=OFFERS_LEADER),
    "own-checker": Variation(
        style=whole_program(PRIMARY), only=THREE_SETS, settings=OFFERS_LEADER, further_type="adapter:FEED"
    ),
    "idle-operator": Variation(
        style=whole_program(PRIMARY), only=THREE_SETS, settings=OFFERS_LEADER + 'operator_actions = ["step_down"]'
    ),
    "idle-member-change": Variation(
        style=whole_program(PRIMARY, MEMBER_HOOKS),
        only=THREE_SETS,
        settings=WITH_PRIMARY + 'offers = ["leader", "members"]',
        breaks="a removed node leaves the members",
    ),
}
