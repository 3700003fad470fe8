"""Probes of the control API: the required routes, the types, and the limits of values, on one node without faults."""

from __future__ import annotations

from collections.abc import Collection
from typing import Any

from harness.backends.backend import Op
from harness.backends.real.answers import ANSWER_DEPTH_MAX
from harness.backends.real.control_client import DEFINITE_FAILURES
from harness.diagnose.check_subject.mesh import Mesh, is_set
from harness.diagnose.check_subject.rules import Rule
from harness.plan.workloads import WORKLOADS
from harness.plan.workloads.workload import AMOUNT, AMOUNT_MAX, ELEMENT

LONGEST = 1024
INT_MAX, INT_MIN = (1 << 63) - 1, -(1 << 63)
EXTREMES: list[int | str] = [INT_MAX, INT_MIN, 0, "0", "", 'a "quote"\n', "x" * LONGEST, "\u00fc" * (LONGEST // 2)]


async def status(mesh: Mesh) -> None:
    """Check that GET /status says "serving", and that "peers" names the other node if the subject offers "peers"."""
    told = await mesh.get(0, "/status")
    state = told.get("state") if isinstance(told, dict) else None
    mesh.expect(state == "serving", "GET /status", f'"state" is {state!r:.50}', Rule.SERVING)
    if "peers" in mesh.subject.offers:
        peers = told.get("peers") if isinstance(told, dict) else None
        named = [one.get("agent") for one in peers if isinstance(one, dict)] if isinstance(peers, list) else []
        mesh.expect(
            mesh.hosts.control.agents()[1] in named, "GET /status", '"peers" lacks the peer\'s agent id', Rule.LINKS
        )


async def token(mesh: Mesh) -> None:
    """Check that the required routes answer 401 to a wrong and to an empty token."""
    kind = mesh.subject.types[0]
    action, value = WORKLOADS[kind].a_write
    write = {"operations": [{"object": "token", "type": kind, "action": action, "value": value}]}
    routes = [("GET", "/status", None), ("POST", "/operations", write)]
    if "digests" in mesh.subject.takes:
        routes.append(("GET", "/digest", None))
    for method, path, body in [*routes, ("GET", f"/objects/token?type={kind}", None)]:
        for wrong, said in (("wrong", "a wrong token"), ("", "an empty token")):
            code, _ = await mesh.send(method, path, body, token=wrong)
            mesh.expect(code == 401, f"{method} {path} with {said}", f"status {code}", Rule.TOKEN)


async def empty(mesh: Mesh) -> None:
    """Check that an object without any write has the empty value of its type."""
    for kind in mesh.subject.types:
        value = await mesh.read(0, "unwritten", kind)
        mesh.expect(value == WORKLOADS[kind].empty, f"GET /objects/unwritten?type={kind}", value, Rule.EMPTY)


async def types(mesh: Mesh) -> None:
    """Check that each type of the subject accepts all its actions, and then has the right value."""
    for kind in mesh.subject.types:
        writes, wanted = WORKLOADS[kind].example
        for action, value in writes:
            await mesh.write(0, f"types-{kind}", kind, action, value)
        await _holds(mesh, f"types-{kind}", kind, wanted, Rule.TYPES)


async def limits(mesh: Mesh) -> None:
    """Check that the largest, the smallest and unusual values are returned as they were sent."""
    for kind in mesh.subject.types:
        name = f"limits-{kind}"
        first, argument = next(iter(WORKLOADS[kind].writes.items()))
        if argument is AMOUNT:
            await mesh.write(0, name, kind, "increment", AMOUNT_MAX)
            await _holds(mesh, name, kind, AMOUNT_MAX, Rule.AMOUNTS)
            if "decrement" in WORKLOADS[kind].writes:
                await mesh.write(0, name, kind, "increment", 1)
                await mesh.write(0, name, kind, "decrement", AMOUNT_MAX)
                await _holds(mesh, name, kind, 1, Rule.AMOUNTS)
            continue
        if argument is not ELEMENT:
            continue
        is_set = WORKLOADS[kind].read.as_changes
        extremes = _extremes(mesh.subject.takes)
        for element in extremes:
            await mesh.ask(0, Op(name, kind, first, element), Rule.ELEMENTS)
            if not is_set:
                shown = [element] if WORKLOADS[kind].empty == [] else element
                await _holds(mesh, name, kind, shown, Rule.ELEMENTS)
        if is_set:
            await _holds(mesh, name, kind, extremes, Rule.ELEMENTS)


def _extremes(takes: Collection[str]) -> list[int | str]:
    if "integers" in takes:
        return [element for element in EXTREMES if isinstance(element, int)]
    return [element for element in EXTREMES if "long-strings" in takes or len(str(element)) < LONGEST // 2]


async def several(mesh: Mesh) -> None:
    """Check that a node carries out all operations of a request, or none if it refuses the request."""
    kind = mesh.subject.types[0]
    writes, wanted = WORKLOADS[kind].example
    await mesh.write(0, "before-several", kind, *WORKLOADS[kind].a_write)  # it waits for a quorum, if one is needed
    good = [{"object": "several", "type": kind, "action": action, "value": value} for action, value in writes]
    code, _ = await mesh.send("POST", "/operations", {"operations": good})
    mesh.expect(code == 200, f"POST /operations with {len(good)} operations", f"status {code}", Rule.DURABLE)
    if code == 200:
        await _holds(mesh, "several", kind, wanted, Rule.DURABLE)
    half = [{**good[0], "object": "half"}, {**good[0], "object": "half", "type": "nothing"}]
    code, _ = await mesh.send("POST", "/operations", {"operations": half})
    if code in DEFINITE_FAILURES:
        value = await mesh.read(0, "half", kind)
        came = f"status {code}, and its first operation was carried out"
        mesh.expect(not value, "POST /operations with a right and a wrong operation", came, Rule.DEFINITE)


async def refusals(mesh: Mesh) -> None:
    """Check that wrong requests get a status that means "certainly not carried out", and an error of one line."""
    kind = mesh.subject.types[0]
    action, value = WORKLOADS[kind].a_write
    good = {"object": "refused", "type": kind, "action": action, "value": value}
    bodies = {
        "a body that is not JSON": b"{",
        "a body that is a list": b"[]",
        "a body nested too deep": b"[" * 1000 * ANSWER_DEPTH_MAX,
        "no operations": {"level": "local"},
        "an unknown type": {"operations": [{**good, "type": "nothing"}]},
        "an unknown action": {"operations": [{**good, "action": "nothing"}]},
        "a fraction as value": {"operations": [{**good, "value": 1.5}]},
        "null as value": {"operations": [{**good, "value": None}]},
    }
    if WORKLOADS[kind].writes[action].fits(None):
        del bodies["null as value"]
    for said, body in bodies.items():
        await _is_refused(mesh, "POST", "/operations", said, body)
    await _is_refused(mesh, "GET", "/objects/refused?type=nothing", "an unknown type")
    await _is_refused(mesh, "GET", "/nothing", "an unknown route")


async def digest(mesh: Mesh) -> None:
    """Check that a write changes the root and the digest of a node.  Otherwise equal ones would prove nothing."""
    kind = mesh.subject.types[0]
    before = (await mesh.ask(0, Op("", "", "digest"), Rule.ROOT)).value
    await mesh.write(0, "digest", kind, *WORKLOADS[kind].a_write)
    after = (await mesh.ask(0, Op("", "", "digest"), Rule.ROOT)).value
    for name, rule in (("root", Rule.ROOT), ("digest", Rule.EQUAL_ROOTS)):
        mesh.expect(before[name] != after[name], "GET /digest", f'"{name}" is the same after a write', rule)


async def _holds(mesh: Mesh, name: str, kind: str, wanted: Any, rule: Rule) -> None:
    value = await mesh.read(0, name, kind)
    route = f"GET /objects/{name}?type={kind}"
    if not isinstance(wanted, list):
        mesh.expect(value == wanted, route, f"{value} instead of {wanted}", rule)
        return
    lacking = [one for one in wanted if one not in value]
    more = [one for at, one in enumerate(value) if one not in wanted or one in value[:at]]
    came = f"lacks {lacking!r:.60}" if lacking else f"has {more!r:.60} too much"
    mesh.expect(is_set(value, wanted), route, came, rule)


async def _is_refused(mesh: Mesh, method: str, path: str, said: str, body: Any = None) -> None:
    code, told = await mesh.send(method, path, body)
    route = f"{method} {path} with {said}"
    mesh.expect(code in DEFINITE_FAILURES, route, f"status {code}", Rule.MALFORMED)
    if code in DEFINITE_FAILURES:
        error = told.get("error") if isinstance(told, dict) else None
        one_line = isinstance(error, str) and len(error.splitlines()) == 1
        mesh.expect(one_line, route, f"status {code} with {told!r:.60}", Rule.ERRORS)
