"""All methods agree with a search that tries every order.  `python THIS_FILE 100000` tries so many histories."""

import sys
from collections import Counter
from dataclasses import replace
from math import inf
from random import Random

import pytest

from checkers.linear.decide import decide, linearizable
from checkers.linear.depth_first import depth_first
from checkers.linear.explain import _fewest
from checkers.linear.model import ANY, ILLEGAL, Call
from checkers.linear.models import MODELS
from checkers.linear.repair import Repair
from checkers.linear.timeline import Timeline
from checkers.linear.zones import suspects

KINDS = ("unique", "cas-register", "multi-register", "kv", "mutex", "lock", "queue", "unique-queue")
DIRECT = ("mutex", "queue", "unique-queue")


def brute_force(calls, step, state):
    first_end = min((call.end for call in calls), default=inf)
    return first_end == inf or any(
        call.start <= first_end
        and (after := step(state, call)) is not ILLEGAL
        and brute_force(calls[:place] + calls[place + 1 :], step, after)
        for place, call in enumerate(calls)
    )


def draw(kind, random, state, number):
    """An (action, value, result) that is legal in `state`."""
    new = number if "unique" in kind or random.random() < 0.3 else random.randrange(2)
    if kind == "kv":
        return random.choice(
            [("get", None, state), ("get", None, state), ("put", f"{new}", None), ("append", f"{new}", None)]
        )
    if kind in ("mutex", "lock"):
        return ("release" if state else "acquire", None if kind == "mutex" else state[0] if state else new, None)
    if "queue" in kind:
        return random.choice([("enqueue", new, None), ("dequeue", None, state[0] if state else None)])
    if kind == "multi-register":
        key = random.choice("xy")
        parts = (("r", key, state.get(key)), ("w", random.choice("xy"), new))[random.randrange(2) :]
        return "txn", parts, parts
    seen = state if random.random() < 0.9 else random.randrange(8)
    return random.choice([("read", None, seen), ("write", new, None), ("cas", (seen, new), None)])


def history(kind, random):
    """Small times make ties common.  Some calls see an older state."""
    model = MODELS["cas-register"](nil_read=random.choice(["nil", "any"])) if kind == "unique" else None
    model = model or MODELS[kind.removeprefix("unique-")]()
    states, calls = [model.initial], []
    for number in range(random.randrange(2, 9)):
        state = states[-1] if random.random() < 0.7 else random.choice(states)
        call = Call(*draw(kind, random, state, number), number - random.randrange(3), number + random.randrange(3))
        states += [after] if (after := model.step(state, call)) is not ILLEGAL else []
        if random.random() < 0.25 and number and call.action not in model.reads:
            call.end, call.result = inf, ANY
        calls.append(call)
    random.shuffle(calls)
    return calls, model


def ending(generator):
    try:
        for _ in range(3):
            next(generator)
    except StopIteration as end:
        return end.value


def agree(kind, seed):
    calls, model = history(kind, Random(seed))
    valid = brute_force(calls, model.step, model.initial)
    assert decide(calls, replace(model, is_register=False, suspects=None), 10**6).valid == valid, seed
    assert ending(depth_first(Timeline(calls, model), "frugal")) in (valid, None), seed
    assert valid or not ending(Repair(Timeline(calls, model)).run()), seed
    assert kind != "unique" or (suspects(calls, model) == []) == valid, seed
    assert kind not in ("mutex", "unique-queue") or (model.suspects(calls) == []) == valid, seed
    found = linearizable(calls, model)
    assert found.validity == ("valid" if valid else "invalid"), seed
    if valid:  # whatever an explanation may delete, a valid history stays valid
        assert ending(depth_first(Timeline(calls, model), "relaxed")) is not False, seed
        coin = Random(seed)
        parts = [_fewest(calls, model, lambda _: coin.random() < 0.5), *(model.suffixes or (lambda _: ()))(calls)]
        assert all(brute_force(part, model.step, model.initial) for part in parts), seed
    else:
        rows = found.anomalies[0].data["calls"]
        few = [
            Call(row["action"], row["value"], row.get("result", ANY), row["start"], row.get("end", inf)) for row in rows
        ]
        assert not brute_force(few, model.step, model.initial), seed
    return valid


def agree_on_longer(kind, seed):
    """The method of a model against the search, on histories that are too long for brute force."""
    random = Random(seed)
    model = MODELS[kind.removeprefix("unique-")]()
    state, calls, width, unknown = model.initial, [], random.randrange(1, 6), random.choice([0, 0.1, 0.3])
    for number in range(random.randrange(6, 17)):
        call = Call(*draw(kind, random, state, number), number, number)
        if random.random() < 0.15:
            call.start = call.end = random.randrange(16)
        call.start, call.end = call.start - random.randrange(width), call.end + random.randrange(width)
        state = model.step(state, call)
        if random.random() < unknown:
            call.end, call.result = inf, ANY
        calls += [call] * (random.random() < 0.95)
    plain = replace(model, suspects=None)
    valid, part = decide(calls, plain, 10**7).valid, model.suspects(calls)
    assert valid or not ending(Repair(Timeline(calls, model)).run()), seed
    assert part is None or (part == []) == valid, seed
    assert not part or decide(part, plain, 10**7).valid is False, seed
    return valid


@pytest.mark.parametrize("kind", DIRECT)
def test_methods_without_a_search(kind):
    assert {agree_on_longer(kind, seed) for seed in range(300)} == {True, False}


@pytest.mark.parametrize("kind", KINDS)
def test_verdicts_and_explanations(kind):
    assert {agree(kind, seed) for seed in range(300)} == {True, False}


if __name__ == "__main__":
    count = int(sys.argv[1])
    for kind in DIRECT:
        print("longer", kind, Counter(agree_on_longer(kind, seed) for seed in range(count)), flush=True)
    for kind in KINDS:
        print(kind, Counter(agree(kind, seed) for seed in range(count)), flush=True)
