"""A node that has restarted answers for its status, but refuses each write."""

SHOWS_LOCAL = "kills.toml"
FINDS = "availability/over-budget"


def plant():
    import sys
    from pathlib import Path

    from knhk_mesh.process.server import NodeServer
    from knhk_mesh.requests import Refusal, Write
    from knhk_mesh.settings import read_settings

    submit = NodeServer.submit

    async def refusing(self, what):
        return Refusal("not now") if isinstance(what, Write) else await submit(self, what)

    if "--config" in sys.argv and any(read_settings(Path(sys.argv[-1])).data.glob("*.*")):
        NodeServer.submit = refusing
