"""Drills of requests: wrong ones are refused, the largest valid ones are taken, and too many are refused."""

from __future__ import annotations

from collections.abc import Iterator

from checkers.words import clip
from harness.backends.simulator.audit.broken import Broken, expect, require
from harness.backends.simulator.audit.drills.bench import REQUESTS_WAITING_MAX, Bench
from knhk_mesh.crdt import TYPES, InvalidOperation
from knhk_mesh.crdt.element import ELEMENT_BYTES_MAX
from knhk_mesh.crdt.ormap import MAPS_MAX
from knhk_mesh.errors import InvalidRequest
from knhk_mesh.formats.commits import NAME_BYTES_MAX, OPERATIONS_MAX
from knhk_mesh.formats.frames import Push
from knhk_mesh.requests import (
    CatchUpWithPeers,
    ClientOperation,
    Command,
    HandOver,
    Read,
    Refusal,
    Result,
    Status,
    StatusReport,
    Write,
    Written,
)

ADD = ClientOperation("drill", "gset", "add", 1)
ELEMENTS = (-(2**63), 2**63 - 1, "", "x" * ELEMENT_BYTES_MAX, "é" * (ELEMENT_BYTES_MAX // 2))
NO_ELEMENTS = (
    *(-(2**63) - 1, 2**63, 1.0, True, None, b"x", [1]),
    *("x" * (ELEMENT_BYTES_MAX + 1), "é" * (ELEMENT_BYTES_MAX // 2 + 1), "\ud800"),
)
ID = bytes(32)
DOTS: tuple[object, ...] = ([], [[ID, 0], [ID, 2**32 - 1]])
NO_DOTS = (
    *(None, [ID], [[ID]], [[ID, 0, 0]], [[ID[1:], 0]], [["x" * 32, 0]], [[ID, -1]], [[ID, 2**32]], [[ID, True]]),
    *([[ID, 0], [ID, 0]], [[ID, 1], [ID, 0]]),
)


def _nested(maps: int) -> list[object]:
    return ["k", "gset", "add", 1] if maps == 1 else ["k", "ormap", "update", _nested(maps - 1)]


def _values(kind: str, action: str) -> tuple[tuple[object, ...], tuple[object, ...]]:
    """Return the valid values of an action that are at its limits, and invalid ones."""
    if kind in ("gcounter", "pncounter"):
        return (1, 2**53), (0, -1, 2**53 + 1, True, 1.0, "1", None)
    if kind == "ewflag":
        return (None,), (0, True, "")
    if kind != "ormap":
        return ELEMENTS, NO_ELEMENTS
    if action == "remove":
        return ("k",), (1, None, ["k"], "x" * (ELEMENT_BYTES_MAX + 1))
    wrong_parts = [1, "gset", "add", 1], ["k", "none", "add", 1], ["k", "gset", "none", 1], ["k", "gset", "add", None]
    wrong_forms = "k", ["k", "gset", "add"], ["k", "gset", "add", 1, 1], ["k", [], "add", 1], _nested(MAPS_MAX + 1)
    return (_nested(1), _nested(MAPS_MAX)), (*wrong_parts, *wrong_forms)


def _wrong_commands() -> Iterator[Command]:
    yield Read("drill", "none")
    yield Write(())
    yield Write((ADD,) * (OPERATIONS_MAX + 1))
    yield Write((ClientOperation("drill", "gset", "add", "x" * ELEMENT_BYTES_MAX),) * 40)
    yield Write((ADD, ClientOperation("drill", "none", "add", 1)))
    for name in ("", "x" * (NAME_BYTES_MAX + 1)):
        yield Write((ClientOperation(name, "gset", "add", 1),))
    for kind, crdt in TYPES.items():
        yield Write((ClientOperation("drill", kind, "none", _values(kind, crdt.ACTIONS[0])[0][0]),))
        for action in crdt.ACTIONS:
            for value in _values(kind, action)[1]:
                yield Write((ClientOperation("drill", kind, action, value),))


def wrong_requests(bench: Bench) -> None:
    commands = list(_wrong_commands())
    if bench.node.config.roster is None:
        commands += [Write((ADD,), "stable"), Read("drill", "gset", "quorum")]
    for command in commands:
        result = bench.ask(command)
        if not isinstance(result, Refusal) or result.error is not InvalidRequest:
            raise Broken("a wrong request is refused as invalid", f"{clip(ascii(command), 120)} got {_name(result)}")
    for kind, crdt in TYPES.items():
        for action in crdt.ACTIONS:
            valid = _values(kind, action)[0]
            result = bench.write(*(ClientOperation("x" * NAME_BYTES_MAX, kind, action, value) for value in valid))
            if not isinstance(result, Written):
                raise Broken("a request at the limits is taken", f"{action} of {kind} got {_name(result)}")
            if action in crdt.NAMES_SEEN and action != "update":
                _check_dots(kind, action, valid[0])
    _check_status(bench)


def _name(result: Result | None) -> str:
    return result.reason if isinstance(result, Refusal) else type(result).__name__


def _check_dots(kind: str, action: str, value: object) -> None:
    """Only a Byzantine author sends such operations."""
    wrong = [value, [value], [value, [], []], *([value, dots] for dots in NO_DOTS)]
    for operation in (*([value, dots] for dots in DOTS), *wrong):
        try:
            TYPES[kind].check(action, operation)
            is_taken = True
        except InvalidOperation:
            is_taken = False
        if is_taken == any(operation is one for one in wrong):
            raise Broken("an operation is valid if its dots are", f"{action} of {kind} with {operation!r:.160}")


def _check_status(bench: Bench) -> None:
    status, node = bench.ask(Status()), bench.node
    if not isinstance(status, StatusReport):
        raise Broken("a node reports its status", _name(status))
    expect(status.accepted, len(node.replica.log.accepted), "the status counts the accepted commits")
    journal_bytes = sum(len(record.data) for record in node.follower.journal)
    work = status.work
    own_bytes = work["bytes_encoded"] - work["bytes_sent"] + work["bytes_decoded"] - node.validator.decoded_bytes
    expect(own_bytes, journal_bytes, "the work counts each byte of the journal once")


def overload(bench: Bench) -> None:
    """The peers fall silent while requests pile up.  Then the disk stalls, and at last the requests time out."""
    bench.become_healthy()
    bench.write(ADD)
    requests = [bench.submit(Write((ADD,), "stable")) for _ in range(REQUESTS_WAITING_MAX + 2)]
    for _ in range(2):  # the first write has one reconciliation, and the others share the next
        bench.answer(bench.peers(), bench.take_sent())
    commands: list[Command] = [Write((ADD,), "stable"), Read("drill", "gset", "quorum")]
    commands.append(bench.random.choice((CatchUpWithPeers(), HandOver())))
    requests += [bench.submit(command) for command in commands for _ in range(REQUESTS_WAITING_MAX + 2)]
    bench.has_slow_disk = True
    requests += [bench.submit(Write((ADD,))) for _ in range(REQUESTS_WAITING_MAX // 2 + 2)]
    bench.submit(Read("drill", "gset"))
    for peer in bench.peers()[:1]:
        bench.send(peer, Push, bytes(32))
    config = bench.node.config
    bench.skip(config.probe_interval_ns)
    bench.has_slow_disk = False
    for request in requests:
        bench.node.abandon(bench.now, request)
    require(not len(bench.node.convergence), "an abandoned wait is forgotten")
    bench.skip(config.stable_timeout_ns)


def leave(bench: Bench) -> None:
    """This drill is the last one, because a node with discovery takes no write and no wait afterwards."""
    bench.leave()
    bench.write(ADD)
    bench.submit(HandOver())
