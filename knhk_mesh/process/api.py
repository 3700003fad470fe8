"""The node contract over HTTP. docs/reference/node-contract.md describes the routes.

Writes, reads and members are calls of `Mesh`, so campaigns test what an embedding program uses.  The other routes are
for observers, and look into the node's `NodeServer`.

An answer with 4xx, 501 or 503 means that nothing was done.  After 500 and 504 it is unknown.  Every request needs the
bearer token, which is compared in constant time.  The size of bodies and the time to send them are limited.
"""

from __future__ import annotations

import asyncio
import hmac
import logging
from collections.abc import Iterable
from typing import Any, Literal

import msgspec
from aiohttp import web
from aiohttp.http_exceptions import HttpProcessingError
from aiohttp.typedefs import Handler, Middleware

from knhk_mesh.errors import MeshError, NotRunning, OutcomeUnknown, Overloaded, Refused
from knhk_mesh.formats.certificates import Certificate
from knhk_mesh.process.clock import OFFSET_NS_MAX
from knhk_mesh.process.connections import CONNECTIONS_MAX, BoundedRunner
from knhk_mesh.process.mesh import Mesh
from knhk_mesh.process.server import NodeServer
from knhk_mesh.requests import CertificateOf, ClientOperation, Digest, Digests, Kept, Refusal
from knhk_mesh.telemetry import TICK_NS
from knhk_mesh.telemetry.histograms import histogram_of
from knhk_mesh.transport.carrier import split_address

BODY_BYTES_MAX = 1024 * 1024
BODY_SECONDS_MAX = 5.0
ANSWER_SECONDS_MAX = 10.0
EVENTS_AT_ONCE = 2048

MESH: web.AppKey[Mesh] = web.AppKey("mesh", Mesh)
SERVER: web.AppKey[NodeServer] = web.AppKey("server", NodeServer)


class OperationsBody(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The body of POST /operations: the operations of one write, and its level."""

    operations: list[ClientOperation]
    level: Literal["local", "stable"] = "local"


class ClockBody(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The body of POST /clock.  `offset_ns` is added to the node's wall clock."""

    offset_ns: int


class ControlApi:
    """The HTTP server on `address` ("host:port") that passes requests to `server`.  Every request needs `token`."""

    def __init__(
        self, server: Mesh | NodeServer, *, address: str, token: str, routes: Iterable[web.RouteDef] = ()
    ) -> None:
        mesh = server if isinstance(server, Mesh) else Mesh._from_settings(server.settings, server=server)
        assert mesh._server is not None, "the node is started first"
        logging.getLogger("aiohttp.server").addFilter(_worth_a_line)
        self._address = address
        application = web.Application(middlewares=[_errors, _authorise(token)], client_max_size=BODY_BYTES_MAX)
        application[MESH] = mesh
        application[SERVER] = mesh._server
        application.add_routes(
            [
                web.post("/operations", post_operations),
                web.get("/objects/{name}", get_object),
                web.get("/certificates/{commit}", get_certificate),
                web.get("/digest", get_digest),
                web.get("/status", get_status),
                web.get("/members", get_members),
                web.post("/leave", post_leave),
                web.get("/events", get_events),
                web.get("/ticks", get_ticks),
                web.get("/metrics", get_metrics),
                web.post("/clock", post_clock),
                *routes,
            ]
        )
        # A small compressed body of blanks would keep the node busy for seconds, and needs no token.
        self._runner = BoundedRunner(application, auto_decompress=False, shutdown_timeout=1.0)

    async def start(self) -> None:
        """Listen.  Raises MeshError, one line, if the address cannot be used."""
        await self._runner.setup()
        site = web.TCPSite(self._runner, *split_address(self._address), backlog=CONNECTIONS_MAX)
        try:
            await site.start()
        except OSError as error:
            await self._runner.cleanup()
            raise MeshError(f"control: {self._address} cannot be had: {error.strerror}") from None

    async def stop(self) -> None:
        """Stop listening, and end the open requests."""
        await self._runner.cleanup()


def _worth_a_line(record: logging.LogRecord) -> bool:
    """A log filter: drops the errors about requests that are no HTTP.

    They get a 400, and must not fill standard error.
    """
    return not (record.exc_info and isinstance(record.exc_info[1], HttpProcessingError))


def answer(body: Any, status: int = 200) -> web.Response:
    """A response with `body` as JSON."""
    return web.Response(body=msgspec.json.encode(body), status=status, content_type="application/json")


def refuse(status: int, why: str) -> web.Response:
    """An error response, `{"error": why}`, with `why` in one line."""
    return answer({"error": " ".join(why.split())}, status)


def _authorise(token: str) -> Middleware:
    expected = f"Bearer {token}".encode()

    @web.middleware
    async def authorise(request: web.Request, handler: Handler) -> web.StreamResponse:
        given = request.headers.get("Authorization", "").encode(errors="replace")
        if not hmac.compare_digest(given, expected):
            return refuse(401, "the bearer token is missing or wrong")
        return await handler(request)

    return authorise


@web.middleware
async def _errors(request: web.Request, handler: Handler) -> web.StreamResponse:
    """Answer HTTP errors, time-outs and the exceptions of `Mesh` with one line of JSON."""
    try:
        return await handler(request)
    except web.HTTPException as error:
        return refuse(error.status, error.text or error.reason)
    except TimeoutError:
        return refuse(504, "no answer in time: whether it was carried out, nobody knows")
    except OutcomeUnknown as error:
        return refuse(504, str(error))
    except (Overloaded, NotRunning) as error:
        return refuse(503, str(error))
    except Refused as error:
        return refuse(409, str(error))


async def _body(request: web.Request) -> bytes:
    if request.headers.get("Content-Encoding", "identity").lower() != "identity":
        raise web.HTTPUnsupportedMediaType(text="a body is sent as it is, without Content-Encoding")
    try:
        async with asyncio.timeout(BODY_SECONDS_MAX):
            return await request.read()
    except TimeoutError:
        raise web.HTTPRequestTimeout(text=f"the body took more than {BODY_SECONDS_MAX:g} s") from None
    except (web.RequestPayloadError, ConnectionError):
        raise web.HTTPBadRequest(text="the body broke off") from None


async def post_operations(request: web.Request) -> web.Response:
    """Carry out a write.  The answer comes when the write is durable, and for level `stable` when it is certified."""
    try:
        asked = msgspec.json.decode(await _body(request), type=OperationsBody)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        return refuse(400, str(error))
    operations = [msgspec.structs.astuple(operation) for operation in asked.operations]
    async with asyncio.timeout(ANSWER_SECONDS_MAX):
        result = await request.app[MESH].write_batch(operations, stable=asked.level == "stable")
    told: dict[str, Any] = {"commit": result.commit.hex(), "resolved": result.resolved}
    if result.certificate is not None:
        told["certificate"] = _certificate(result.certificate)
    return answer(told)


def _certificate(certificate: Certificate) -> dict[str, Any]:
    """The certificate as an object for JSON, with all bytes in hex."""
    votes = [[voter.hex(), signature.hex()] for voter, signature in certificate.votes]
    return {"statement": certificate.statement.hex(), "votes": votes}


async def get_certificate(request: web.Request) -> web.Response:
    """Answers with the certificate of a commit, or with 404 if this node has none."""
    try:
        commit = bytes.fromhex(request.match_info["commit"])
    except ValueError:
        return refuse(400, "the id of a commit is hexadecimal")
    async with asyncio.timeout(ANSWER_SECONDS_MAX):
        result = await request.app[MESH]._ask(CertificateOf(commit), Kept)
    if result.certificate is None:
        return refuse(404, "certificate: none is kept here for this commit")
    return answer(_certificate(result.certificate))


async def get_object(request: web.Request) -> web.Response:
    kind = request.query.get("type")
    if kind is None:
        return refuse(400, "type: which type of object, e.g. ?type=gset")
    level = request.query.get("level", "local")
    if level not in ("local", "quorum"):
        return refuse(400, "level: is local or quorum")
    async with asyncio.timeout(ANSWER_SECONDS_MAX):
        result = await request.app[MESH].read_versioned(request.match_info["name"], kind, quorum=level == "quorum")
    return answer({"value": result.value, "visible": [head.hex() for head in result.visible]})


async def get_digest(request: web.Request) -> web.Response:
    """The root, the branch heads and the digest of the values."""
    async with asyncio.timeout(ANSWER_SECONDS_MAX):
        result = await request.app[MESH]._ask(Digest(), Digests)
    return answer(
        {"root": result.root.hex(), "digest": result.digest.hex(), "heads": [head.hex() for head in result.heads]}
    )


async def get_members(request: web.Request) -> web.Response:
    """The agent ids of the members that the node holds to be live, its own included."""
    mesh = request.app[MESH]
    return answer({"members": sorted([mesh.id, *(peer.id for peer in mesh.peers() if peer.live)])})


async def post_leave(request: web.Request) -> web.Response:
    """Hand the node's data over, and tell the peers that it goes for good.  The process runs until SIGTERM."""
    await request.app[MESH].leave()
    return answer({})


async def get_status(request: web.Request) -> web.Response:
    """The state of the node and of its connections to peers."""
    server = request.app[SERVER]
    async with asyncio.timeout(ANSWER_SECONDS_MAX):
        report, links = await server.status()
    if isinstance(report, Refusal):
        raise report.error(report.reason)
    told = {
        "agent": server.node.agent_id.hex(),
        "state": "draining" if server.draining else "serving",
        "root": report.root.hex(),
        "monotonic": report.monotonic,
        "wall": report.wall,
        "rounds": report.rounds,
        "members": report.peers + 1,
        "active": report.active,
        "accepted": report.accepted,
        "pending": report.pending,
        "proven": [agent.hex() for agent in report.proven],
        "suspected": [agent.hex() for agent in report.suspected],
        "partition": report.partition,
        "voting": report.voting,
        "not_voting": [agent.hex() for agent in report.not_voting],
        "used": report.used,
        "rejected": report.rejected,
        "sent": report.sent,
        "work": report.work,
        "transport": server.transport_counters(),
        "round_trips": {agent.hex(): figures for agent, figures in report.round_trips.items()},
        "peers": [{**msgspec.structs.asdict(link), "agent": link.agent.hex()} for link in links],
    }
    return answer(told)


async def get_events(request: web.Request) -> web.Response:
    """At most EVENTS_AT_ONCE events after the number `after`, and how many were dropped before they were fetched."""
    asked = request.query.get("after", "0")
    after = int(asked) if asked.isascii() and asked.isdecimal() and len(asked) < 20 else -1
    if not 0 <= after < 1 << 63:
        return refuse(400, "after: is not a whole number from 0 on")
    events, lost = request.app[SERVER].events.after(after, EVENTS_AT_ONCE)
    return answer({"events": events, "next": events[-1].number if events else after + lost, "lost": lost})


async def get_ticks(request: web.Request) -> web.Response:
    """Statistics of how long each phase of the node's own work took."""
    phases: dict[str, Any] = {}
    for phase, times in request.app[SERVER].node.phases.times.items():
        histogram = histogram_of(times)
        phases[phase] = {
            "count": histogram.get_total_count(),
            "p50_ns": histogram.get_value_at_percentile(50),
            "p99_ns": histogram.get_value_at_percentile(99),
            "max_ns": histogram.get_max_value(),
            "histogram": histogram.encode().decode("ascii"),
        }
    return answer({"tick_ns": TICK_NS, "phases": phases})


async def get_metrics(request: web.Request) -> web.Response:
    """The node's metrics as Prometheus text."""
    from knhk_mesh.telemetry.prometheus import CONTENT_TYPE, exposition

    return web.Response(body=exposition(request.app[SERVER].readings()), headers={"Content-Type": CONTENT_TYPE})


async def post_clock(request: web.Request) -> web.Response:
    """Set the offset (ns) that is added to the node's wall clock."""
    try:
        asked = msgspec.json.decode(await _body(request), type=ClockBody)
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        return refuse(400, str(error))
    if abs(asked.offset_ns) > OFFSET_NS_MAX:
        return refuse(400, f"offset_ns: is not within {OFFSET_NS_MAX}")
    server = request.app[SERVER]
    server.wall_offset_ns = asked.offset_ns
    return answer({"offset_ns": server.wall_offset_ns, "wall": server.instant().wall})
