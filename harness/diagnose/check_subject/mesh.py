"""The two nodes that `check-subject` checks, and the violations so far.

The nodes are started and asked as in a campaign.
"""

from __future__ import annotations

import asyncio
import reprlib
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from typing import Any

import aiohttp
import msgspec

from faults.kinds import signer
from faults.kinds.cut import Cut
from harness.backends.backend import Answer, Op
from harness.backends.local.hosts import LocalHosts
from harness.backends.real.answers import ContractBroken
from harness.backends.real.backend import RealBackend
from harness.diagnose.check_subject.rules import Rule
from harness.plan.bounds import deadline_on
from harness.plan.plan import Plan
from harness.subjects import decisions
from harness.subjects.subject import Subject

BOTH = (0, 1)
WAIT_S = 10.0
"""The longest wait for something that must happen without a further request.  Two nodes need much less."""
LOOK_EVERY_S = 0.05
CUT = Cut(links=((0, 1), (1, 0)))


def broken(route: str, came: str, rule: Rule) -> ContractBroken:
    """Return a violation with the route, what came back, and the rule of the contract."""
    return ContractBroken(f"{route}: {came}, and the contract says: {rule}")


class Mesh:
    """Two nodes of `subject`, to which the probes of `check-subject` send requests.  `violations` has the results."""

    def __init__(self, hosts: LocalHosts, subject: Subject, plan: Plan) -> None:
        self.hosts = hosts
        self.control = hosts.control.http
        self.subject = subject
        self.transport = plan.cluster.transport
        self.deadline_s = deadline_on(plan, RealBackend.allowance).total_ns / 1e9
        self.recover_s = subject.quorum.recover_s if subject.quorum else 0.0
        self.violations: list[str] = []

    def expect(self, holds: bool, route: str, came: Any, rule: Rule) -> None:
        """Note a violation unless `holds` is true.  The probe continues in both cases."""
        if not holds:
            said = came if isinstance(came, str) else reprlib.repr(came)
            self.violations.append(str(broken(route, said, rule)))

    async def ask(self, node: int, ask: Op, rule: Rule = Rule.DURABLE) -> Answer:
        """Send a request as a campaign's client does.  Return the answer, or raise ContractBroken if it is not "ok".

        A subject with a quorum may refuse writes until it has recovered, so those are sent again.
        """
        answer = await self.hosts.control.invoke(node, ask)
        until = time.monotonic() + self.recover_s
        while answer.outcome == "fail" and ask.object and ask.action != "read" and time.monotonic() < until:
            await asyncio.sleep(LOOK_EVERY_S)
            answer = await self.hosts.control.invoke(node, ask)
        if answer.breaks_contract:
            raise ContractBroken(answer.error)
        if answer.outcome != "ok":
            raise broken(_route(ask), f"{answer.outcome} ({answer.error})", rule)
        return answer

    async def write(self, node: int, name: str, type: str, action: str, value: Any) -> Answer:
        """Write to the object `name` on `node`.  Raises ContractBroken unless the node acknowledges the write."""
        return await self.ask(node, Op(name, type, action, value))

    async def read(self, node: int, name: str, type: str) -> Any:
        """Return the value that `node` has for the object `name`.  `type` is its type, such as "gset"."""
        return (await self.ask(node, Op(name, type, "read"), Rule.READ)).value

    async def get(self, node: int, path: str, **query: str) -> Any:
        """Return the JSON of a route.  Raises NoAnswer."""
        return await self.control.get(*self.hosts.control.address(node), path, WAIT_S, **query)

    async def send(
        self, method: str, path: str, body: Any = None, *, token: str | None = None, **query: str
    ) -> tuple[int, Any]:
        """Send any request to node 0, even one that no campaign would send.  Return (status, JSON).

        Raises ContractBroken if no answer comes.
        """
        address, right = self.hosts.control.address(0)
        raw = body if body is None or isinstance(body, bytes) else msgspec.json.encode(body)
        try:
            return await self.control.exchange(
                method, f"http://{address}{path}", right if token is None else token, query, raw
            )
        except (aiohttp.ClientError, TimeoutError, OSError) as error:
            raise broken(f"{method} {path}", f"no answer ({type(error).__name__})", Rule.ANSWER) from None

    @asynccontextmanager
    async def cut(self) -> AsyncIterator[None]:
        """Cut both links between the two nodes while the block runs."""
        await asyncio.to_thread(self.hosts.network.apply, "cut", CUT)
        try:
            yield
        finally:
            await asyncio.to_thread(self.hosts.network.lift, "cut", CUT)


def _route(ask: Op) -> str:
    if ask.action in ("status", "digest"):
        return f"GET /{ask.action}"
    if ask.action == decisions.ACTION:
        return "GET /decisions"
    if ask.action == signer.ACTION:
        return "POST /lie"
    if ask.action == "certificate":
        return "GET /certificates/{commit}"
    if ask.action == "read":
        return f"GET /objects/{ask.object}?type={ask.type}" + ("&level=quorum" if ask.level == "quorum" else "")
    stable = " (stable)" if ask.level == "stable" else ""
    return f"POST /operations{stable} ({ask.type} {ask.action} {reprlib.repr(ask.value)})"


def is_set(value: Any, elements: list[Any]) -> bool:
    """Return whether `value` is a list with exactly these elements, each once, in any order."""
    return isinstance(value, list) and sorted(value, key=repr) == sorted(elements, key=repr)


async def came_true(condition: Callable[[], Awaitable[bool]], *, within_s: float = WAIT_S) -> float | None:
    """Wait until `condition` is true.  Return after how many seconds it was; None if it was not true in time."""
    begun = time.monotonic()
    while not await condition():
        if time.monotonic() - begun > within_s:
            return None
        await asyncio.sleep(LOOK_EVERY_S)
    return time.monotonic() - begun
