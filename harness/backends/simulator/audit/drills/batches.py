"""A drill of writes: on one node, operations have the effect that they would have on plain Python values.

It does not matter whether they come in one batch or in several.  Each has seen all before it, so none are concurrent.
"""

from __future__ import annotations

from random import Random
from typing import Any

from harness.backends.simulator.audit.broken import expect
from harness.backends.simulator.audit.drills.bench import Bench
from knhk_mesh.crdt import TYPES
from knhk_mesh.requests import ClientOperation, Read, Value

BATCHES = 3
ELEMENTS = (1, 2, "a")
KEYS = ("a", "b")
DEPTH_MAX = 2

Steps = list[tuple[str, Any]]
"""The actions on one object with their values, in their order."""


def batches(bench: Bench) -> None:
    random = bench.random
    name = f"drill-{random.getrandbits(64)}"
    history: dict[str, Steps] = {kind: [] for kind in TYPES}
    for _ in range(BATCHES):
        operations = []
        for kind, steps in history.items():
            drawn = [_draw(random, kind, DEPTH_MAX) for _ in range(random.randint(0, 12 if kind == "ormap" else 4))]
            steps += drawn
            operations += [ClientOperation(name, kind, action, value) for action, value in drawn]
        bench.write(*operations)
        for kind, steps in history.items():
            result = bench.ask(Read(name, kind))
            found = result.value if isinstance(result, Value) else result
            expect(
                found, _value(kind, steps), f"a batch changes a value of type {kind} as its operations would in turn"
            )


def _draw(random: Random, kind: str, depth: int) -> tuple[str, Any]:
    action = random.choice(TYPES[kind].ACTIONS)
    if kind == "ewflag":
        return action, None
    if kind in ("gcounter", "pncounter"):
        return action, random.randint(1, 9)
    if kind != "ormap":
        return action, random.choice(ELEMENTS)
    if not depth or random.random() < 0.2:
        return "remove", random.choice(KEYS)
    inner = random.choice([*TYPES, "orset", "ormap"])
    return "update", [random.choice(KEYS), inner, *_draw(random, inner, depth - 1)]


def _value(kind: str, steps: Steps) -> Any:
    if kind == "ewflag":
        return bool(steps) and steps[-1][0] == "enable"
    if kind in ("gcounter", "pncounter"):
        return sum(amount if action == "increment" else -amount for action, amount in steps)
    if kind == "lwwregister":
        return steps[-1][1] if steps else None
    if kind == "mvregister":
        return [value for _, value in steps[-1:]]
    if kind == "ormap":
        return _map_value(steps)
    last_actions = {element: action for action, element in steps}
    gone = {element for action, element in steps if action == "remove" and kind == "twopset"}
    return [element for element in ELEMENTS if last_actions.get(element) == "add" and element not in gone]


def _map_value(steps: Steps) -> dict[str, Any]:
    inside: dict[tuple[str, str], Steps] = {}
    for action, value in steps:
        if action == "remove":
            inside = {(key, kind): kept for (key, kind), kept in inside.items() if key != value}
        else:
            key, kind, inner_action, argument = value
            inside.setdefault((key, kind), []).append((inner_action, argument))
    return {f"{key}:{kind}": _value(kind, inner_steps) for (key, kind), inner_steps in inside.items()}
