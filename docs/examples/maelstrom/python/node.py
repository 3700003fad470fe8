"""What all programs here share: messages, calls with a timeout, and a small event loop.

Each request runs as a coroutine. It runs alone until it awaits `call` or `sleep`, so the programs need no locks.
The loop is our own because importing asyncio would cost more than most simulated runs.
"""

import heapq
import itertools
import json
import os
import select
import sys
import time
from collections.abc import Awaitable, Callable, Coroutine, Generator
from typing import Any

Body = dict[str, Any]
Task = Coroutine[Any, Any, None]
Handler = Callable[[str, Body], Awaitable[Body]]

# Maelstrom's error codes. Only TIMEOUT leaves open whether the request took effect.
TIMEOUT = 0
NOT_SUPPORTED = 10
UNAVAILABLE = 11
NO_SUCH_KEY = 20
PRECONDITION_FAILED = 22
CONFLICT = 30

CALL_TIMEOUT_S = 1.0

name = ""
names: list[str] = []
peers: list[str] = []

_handlers: dict[str, Handler] = {}
_ids = itertools.count(1)
_waiting: dict[int, Task] = {}
_deadlines: list[tuple[float, int]] = []
_background: list[Callable[[], Task]] = []


class Error(Exception):
    """An error message. If a handler lets it pass, the sender of the request gets it."""

    def __init__(self, code: int) -> None:
        self.code = code


class _Answer:
    """Awaiting it gives the body that answers the message `msg_id`, or None after `seconds`."""

    def __init__(self, msg_id: int, seconds: float) -> None:
        self.msg_id = msg_id
        self.deadline = time.monotonic() + seconds

    def __await__(self) -> Generator["_Answer", Body | None, Body | None]:
        return (yield self)


def planted(bug: str) -> bool:
    """Whether the command line asks for the program's bug."""
    if sys.argv[1:] not in ([], [bug]):
        sys.exit(f"usage: {sys.argv[0]} [{bug}]")
    return sys.argv[1:] == [bug]


def handler(function: Handler) -> Handler:
    """Let the function answer the requests whose type is its name."""
    _handlers[function.__name__] = function
    return function


def background(function: Callable[[], Task]) -> Callable[[], Task]:
    """Start the function as soon as the node knows its peers."""
    _background.append(function)
    return function


def send(destination: str, body: Body) -> None:
    sys.stdout.write(json.dumps({"src": name, "dest": destination, "body": body}) + "\n")


async def call(destination: str, body: Body) -> Body:
    """Send a request, and return the answer. Raises Error."""
    msg_id = next(_ids)
    send(destination, body | {"msg_id": msg_id})
    answer = await _Answer(msg_id, CALL_TIMEOUT_S)
    if answer is None:
        raise Error(TIMEOUT)
    if answer["type"] == "error":
        raise Error(answer["code"])
    return answer


async def sleep(seconds: float) -> None:
    await _Answer(next(_ids), seconds)


def spawn(task: Task) -> None:
    _resume(task, None)


def run() -> None:
    """Serve until the standard input ends."""
    unfinished = b""
    while True:
        sys.stdout.flush()
        readable, _, _ = select.select([sys.stdin], [], [], _seconds_to_next_deadline())
        if readable:
            data = os.read(sys.stdin.fileno(), 65536)
            if not data:
                return
            *lines, unfinished = (unfinished + data).split(b"\n")
            for line in lines:
                _receive(json.loads(line))
        while _seconds_to_next_deadline() == 0:
            _, msg_id = heapq.heappop(_deadlines)
            _resume(_waiting.pop(msg_id), None)


@handler
async def init(sender: str, request: Body) -> Body:
    global name
    name = request["node_id"]
    names.extend(request["node_ids"])
    peers.extend(other for other in names if other != name)
    for function in _background:
        spawn(function())
    return {}


def _receive(message: Body) -> None:
    body = message["body"]
    if "in_reply_to" not in body:
        spawn(_serve(message["src"], body))
    elif body["in_reply_to"] in _waiting:
        _resume(_waiting.pop(body["in_reply_to"]), body)


async def _serve(sender: str, request: Body) -> None:
    try:
        if request["type"] not in _handlers:
            raise Error(NOT_SUPPORTED)
        fields = await _handlers[request["type"]](sender, request)
        reply = fields | {"type": request["type"] + "_ok"}
    except Error as error:
        reply = {"type": "error", "code": error.code}
    if "msg_id" in request:
        send(sender, reply | {"in_reply_to": request["msg_id"]})


def _resume(task: Task, answer: Body | None) -> None:
    try:
        awaited = task.send(answer)
    except StopIteration:
        return
    _waiting[awaited.msg_id] = task
    heapq.heappush(_deadlines, (awaited.deadline, awaited.msg_id))


def _seconds_to_next_deadline() -> float | None:
    while _deadlines and _deadlines[0][1] not in _waiting:
        heapq.heappop(_deadlines)  # this call has its answer
    if not _deadlines:
        return None
    deadline, _ = _deadlines[0]
    return max(0.0, deadline - time.monotonic())
