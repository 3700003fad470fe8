"""The process of a class: its start, its control API and its exit code."""

from __future__ import annotations

import asyncio
import os
import resource
import signal
import sys
import tomllib
from collections.abc import Awaitable, Callable
from hmac import compare_digest
from pathlib import Path
from random import SystemRandom
from typing import Any, Literal, NoReturn

import msgspec
from aiohttp import web

from harness.node import FRAME_BYTES_MAX, Answer, Config, Refuse
from harness.plan.workloads import WORKLOADS, TypeName
from harness.subjects.sans_io.node_class import NodeFailed, load_class
from harness.subjects.sans_io.node_process.links import Address, open_links
from harness.subjects.sans_io.node_process.server import EXIT_NODE, NodeServer
from harness.subjects.sans_io.watchdog.detect import watching
from harness.support.errors import BadInput
from harness.support.output import say

EXIT_USAGE, EXIT_ADDRESS = 64, 69
DRAIN_S = 5.0


class Operation(msgspec.Struct):
    """One operation of POST /operations."""

    object: str
    type: TypeName
    action: str
    value: Any = None


class Invoked(msgspec.Struct):
    """The body of POST /invoke."""

    action: str
    object: str = ""
    type: str = ""
    value: Any = None
    client: str = ""


class Asked(msgspec.Struct):
    """The body of POST /operations."""

    operations: list[Operation]
    level: Literal["local"] = "local"


class Control:
    """Serves the control API of docs/reference/node-contract.md.

    If `state` is not "serving", it refuses operations.
    """

    def __init__(self, server: NodeServer, agent: str, token: str) -> None:
        self._server = server
        self._agent = agent
        self._bearer = f"Bearer {token}".encode()
        self.state = "serving"

    def application(self) -> web.Application:
        made = web.Application(middlewares=[self._guard])
        made.add_routes(
            [
                web.post("/operations", self._operations),
                web.post("/invoke", self._invoke),
                web.post("/clock", self._clock),
                web.get("/objects/{name}", self._object),
                web.get("/digest", self._digest),
                web.get("/members", self._members),
                web.get("/decisions", self._decisions),
                web.post("/leave", self._leave),
                web.get("/status", self._status),
            ]
        )
        return made

    @web.middleware
    async def _guard(
        self, request: web.Request, handler: Callable[[web.Request], Awaitable[web.StreamResponse]]
    ) -> web.StreamResponse:
        if not compare_digest(request.headers.get("Authorization", "").encode(), self._bearer):
            return _error(401, "wants Authorization: Bearer <token>")
        try:
            return await handler(request)
        except web.HTTPException as error:
            return _error(error.status, error.reason)
        except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
            return _error(400, str(error))

    async def _operations(self, request: web.Request) -> web.Response:
        operations = msgspec.json.decode(await request.read(), type=Asked).operations
        for one in operations:
            argument = WORKLOADS[one.type].writes.get(one.action)
            if argument is None or not argument.fits(one.value):
                return _error(400, argument.rule if argument else f"a {one.type} has no {one.action}")
        if self.state != "serving":
            return _error(503, self.state)
        for done, one in enumerate(operations):
            answer = await self._server.ask(one.action, one.object, one.type, one.value)
            if isinstance(answer, Refuse):
                return _error(500 if done else 409, answer.reason)
        return web.json_response({"resolved": [{} for _ in operations]})

    async def _invoke(self, request: web.Request) -> web.Response:
        op = msgspec.json.decode(await request.read(), type=Invoked)
        if self.state != "serving":
            return _error(503, self.state)
        return _told(await self._server.ask(op.action, op.object, op.type, op.value, op.client), "value")

    async def _object(self, request: web.Request) -> web.Response:
        kind = request.query.get("type", "")
        if kind not in WORKLOADS:
            return _error(400, f"wants ?type=, one of {', '.join(WORKLOADS)}")
        return _told(await self._server.ask("read", request.match_info["name"], kind), "value")

    async def _digest(self, request: web.Request) -> web.Response:
        return _told(await self._server.ask("digest"), "root", "digest")

    async def _members(self, request: web.Request) -> web.Response:
        return web.json_response({"members": self._server.members()})

    async def _decisions(self, request: web.Request) -> web.Response:
        return web.json_response(self._server.decisions())

    async def _leave(self, request: web.Request) -> web.Response:
        self.state = "draining"
        self._server.leave()
        return web.json_response({})

    async def _status(self, request: web.Request) -> web.Response:
        assert self._server.links is not None
        told = {"agent": self._agent, "state": self.state, "peers": self._server.links.status()}
        counts = {"frames": self._server.frames, "failed_writes": self._server.failed_writes}
        return web.json_response({**told, **counts, **self._server.now()._asdict()})

    async def _clock(self, request: web.Request) -> web.Response:
        offset = msgspec.json.decode(await request.read(), type=dict[str, int])["offset_ns"]
        return web.json_response({"offset_ns": offset, "wall": self._server.turn_clock(offset)})


def _error(status: int, reason: str) -> web.Response:
    return web.json_response({"error": " ".join(reason.split())}, status=status)


def _told(answer: Answer | Refuse, *names: str) -> web.Response:
    if isinstance(answer, Refuse):
        return _error(409, answer.reason)
    return web.json_response(dict.fromkeys(names, answer.value))


def _address(text: str) -> Address:
    host, _, port = text.rpartition(":")
    return host, int(port)


async def serve(node_class: type, table: dict[str, Any], home: Path) -> None:
    """Run one node until SIGTERM.  `table` is its configuration file, and `home` the directory of this file.

    If the node fails, the process ends at once.
    """
    loop = asyncio.get_running_loop()
    ended = asyncio.Event()
    loop.add_signal_handler(signal.SIGTERM, ended.set)
    if "discovery" in table:  # the address that a class advertises is its name
        peers = {name: _address(address) for name, address in table["discovery"]["via"].items()}
        known = tuple(seed["agent"] for seed in table["discovery"]["seeds"])
    else:
        peers = {peer["agent"]: _address(peer["address"]) for peer in table.get("peers", [])}
        known = tuple(peers)
    gossip = table.get("gossip", {})
    config = Config(
        name=table.get("name", table["agent"]),
        peers=known,
        interval_ns=int(gossip.get("interval_ms", 100.0) * 1e6),
        fanout=min(gossip.get("fanout", 3), len(peers)),
        random=SystemRandom(),
        frame_bytes_max=min(gossip.get("frame_bytes_max", FRAME_BYTES_MAX), FRAME_BYTES_MAX),
        network=table["network"],
    )
    data = home / table["data"]
    data.mkdir(parents=True, exist_ok=True)
    server = NodeServer(
        node_class,
        config,
        data / "journal",
        fail,
        clock_file=home / "node.clock",
        reachable=peers,
        link_bytes_max=table.get("link_bytes_max"),
    )
    server.links = await open_links(
        table["transport"],
        _address(table["listen"]),
        network="",  # the class, not its link, must refuse the frames of another network
        agent=table["agent"],
        peers=peers,
        receive=lambda peer, frame: server.call("receive", peer, frame),
    )
    control = Control(server, config.name, (home / table["token"]).read_text("utf-8-sig").strip())
    runner = web.AppRunner(control.application(), access_log=None, shutdown_timeout=DRAIN_S)
    await runner.setup()
    server.call("start")
    await web.TCPSite(runner, *_address(table["control"])).start()
    await ended.wait()
    control.state = "draining"
    await runner.cleanup()  # waits for what is begun


def fail(why: str, code: int) -> NoReturn:
    """Print `why`, and end the process at once with the exit code `code`.

    The harness reports the last line of the output.  After an exception, asyncio would print more lines.
    """
    _, hard = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (hard, hard))  # a disk fault must not swallow the reason
    say(f"node: {why}", file=sys.stderr)
    os._exit(code)


def main(arguments: list[str]) -> int:
    """Run the program, and return its exit code.  If this is not 0, a line on standard error gives the reason."""

    def failed(code: int, why: object) -> int:
        say(f"node: {why}", file=sys.stderr)
        return code

    if len(arguments) != 3:
        return failed(
            EXIT_USAGE, "usage: python -m harness.subjects.sans_io.node_process DIRECTORY my_mesh:Node CONFIG"
        )
    directory, python, path = Path(arguments[0]), arguments[1], Path(arguments[2])
    sys.path.insert(0, str(Path.cwd()))  # only now, because a user's `harness.py` there would have replaced ours
    try:
        node_class = load_class(python, directory)
        with watching(lambda hang: fail(hang.message, EXIT_NODE)):
            asyncio.run(serve(node_class, tomllib.loads(path.read_text("utf-8-sig")), path.parent))
    except BadInput as error:
        return failed(EXIT_USAGE, error)
    except (KeyError, ValueError, TypeError) as error:
        return failed(EXIT_USAGE, f"{path}: {type(error).__name__}: {error}")
    except NodeFailed as error:
        return failed(EXIT_NODE, error)
    except OSError as error:
        return failed(EXIT_ADDRESS, error)
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
