"""Small histories of each model by a coarse clock, and a search of all orders that knows no intervals.

Each operation is an update, or a question about the list of the updates so far.  With a flaw, an answer may be stale.
"""

from collections.abc import Callable
from functools import cache
from itertools import count
from math import inf
from random import Random
from typing import NamedTuple

from checkers.linear.model import ANY, ILLEGAL, Call, frozen

FAILS = object()


class Kind(NamedTuple):
    """`ask(random, number, own)` gives (f, value), where `own` is the process's last completed operation.

    `answer(done, f, value)` gives the result, where `done` has the (f, value) that have taken effect.
    """

    ask: Callable
    answer: Callable


def values(done, *actions):
    return [value for f, value in done if f in actions]


def update_or(question, update, value=lambda random, number: number):
    return lambda random, number, _: (update, value(random, number)) if random.random() < 0.5 else (question, None)


def register(done, f, value):
    written = [value[1] if f == "cas" else value for f, value in done if f != "read"]
    state = written[-1] if written else None
    if f == "cas" and value[0] != state:
        return FAILS
    return state if f == "read" else value


def with_cas(random, number, own):
    if own and own[0] in ("read", "write") and random.random() < 0.5:
        return "cas", [own[1], number]
    return update_or("read", "write")(random, number, own)


def steps_of(write):
    def ask(random, number, _):
        keys = random.sample("xy", random.randint(1, 2))
        return "txn", [[write, key, number] if random.random() < 0.5 else ["r", key, None] for key in keys]

    def answer(done, _, steps):
        def read(key):
            written = [value for txn in values(done, "txn") for f, name, value in txn if f == write and name == key]
            return written if write == "append" else (written or [None])[-1]

        return [[f, key, read(key) if f == "r" else value] for f, key, value in steps]

    return Kind(ask, answer)


def text(done, f, value):
    return "".join(values(done, "append")) if f == "get" else value


def takes_turns(random, number, own):
    return ("release", own[1]) if own and own[0] == "acquire" else ("acquire", number)


def lock(done, f, value):
    is_held = len(values(done, "acquire")) > len(values(done, "release"))
    return FAILS if is_held and f == "acquire" else value


def queue(done, f, value):
    waiting = []
    for action, element in done:
        waiting = [*waiting, element] if action == "enqueue" else waiting[1:]
    return value if f == "enqueue" else (waiting or [None])[0]


def bank(done, f, value):
    moved = sum(transfer["amount"] for transfer in values(done, "transfer"))
    return {0: -moved, 1: moved} if f == "read" else value


def log(done, f, value):
    entries = list(enumerate(values(done, "send")))
    return len(entries) if f == "send" else entries


def kafka(done, f, steps):
    entries = [[offset, sent[0][2]] for offset, sent in enumerate(values(done, "send"))]
    if f == "send":
        return [["send", "k", [len(entries), steps[0][2]]]]
    return [["poll", {"k": entries} if entries else {}]]


def lease_step(random, number, own):
    return ("fenced-write", [own[1], number]) if own and own[0] == "acquire" else ("acquire", None)


def lease(done, f, value):
    if f == "acquire":
        return len(values(done, "acquire")) + 1
    return FAILS if any(token > value[0] for token, _ in values(done, "fenced-write")) else value


SET = Kind(update_or("read", "add"), lambda done, f, value: values(done, "add") if f == "read" else value)
COUNTER = Kind(
    update_or("read", "add", lambda random, _: random.randint(-2, 3)),
    lambda done, f, value: sum(values(done, "add")) if f == "read" else value,
)
QUEUE = Kind(update_or("dequeue", "enqueue"), queue)
KINDS = {
    "register": Kind(update_or("read", "write", lambda random, _: random.randint(1, 2)), register),
    "cas-register": Kind(with_cas, register),
    "multi-register": steps_of("w"),
    "kv": Kind(update_or("get", "append", lambda _, number: f"{number},"), text),
    "mutex": Kind(takes_turns, lock),
    "lock": Kind(takes_turns, lock),
    "queue": QUEUE,
    **dict.fromkeys(("set", "set-full", "g-set", "broadcast"), SET),
    **dict.fromkeys(("counter", "g-counter", "pn-counter"), COUNTER),
    "bank": Kind(update_or("read", "transfer", lambda _, number: {"from": 0, "to": 1, "amount": number}), bank),
    "total-queue": QUEUE,
    "unique-ids": Kind(lambda *_: ("generate", None), lambda done, *_: len(done)),
    "log": Kind(update_or("read", "send"), log),
    "kafka": Kind(
        lambda random, number, _: ("send", [["send", "k", number]]) if number < 7 else ("poll", [["poll"]]), kafka
    ),
    "lease": Kind(lease_step, lease),
    "list-append": steps_of("append"),
    "rw-register": steps_of("w"),
}


def history(kind: Kind, random: Random, *, flaw: float, operations: int = 7, processes: int = 3) -> list[dict]:
    """The clock ticks so seldom that many operations have no length, and that ties form chains."""
    done, numbers = [], count(1)

    def client(process):
        own = None
        while (number := next(numbers)) <= operations:
            f, value = kind.ask(random, number, own)
            event = {"process": process, "f": f, "value": value}
            yield {**event, "type": "invoke"}
            is_stale, times_out = random.random() < flaw, random.random() < 0.08
            result = kind.answer(done[: random.randint(0, len(done))] if is_stale else done, f, value)
            if result is not FAILS and not (times_out and random.random() < 0.5):
                done.append((f, value))
            yield None
            if times_out or result is FAILS:
                yield {**event, "type": "info" if times_out else "fail"}
                own = None
            else:
                yield {**event, "type": "ok", "value": result}
                own = f, result

    events, time, tick = [], 0, random.choice([0.05, 0.2, 0.5])
    clients = [client(process) for process in range(processes)]
    while clients:
        chosen = random.choice(clients)
        time += random.random() < tick
        event = next(chosen, FAILS)
        if event is FAILS:
            clients.remove(chosen)
        elif event:
            events.append({**event, "time": time})
    return events


def in_another_order(events: list[dict], random: Random) -> list[dict]:
    """Any order of the lines in which the events of one process at one time keep theirs."""
    groups = {}
    for event in events:
        groups.setdefault((event["process"], event["time"]), []).append(event)
    places = [(event["process"], event["time"]) for event in events]
    random.shuffle(places)
    return [groups[place].pop(0) for place in places]


def is_linearizable(events: list[dict], model) -> bool:
    calls, flying = [], {}
    for event in events:
        process = event["process"]
        if event["type"] == "invoke":
            flying[process] = event
        elif event["type"] != "fail":
            result, end = (frozen(event["value"]), event["time"]) if event["type"] == "ok" else (ANY, inf)
            invocation = flying[process]
            calls.append(Call(event["f"], frozen(invocation["value"]), result, invocation["time"], end, None, process))
    past = [
        {
            at
            for at, other in enumerate(calls)
            if other.end < call.start or (other.ok and at < place and other.process == call.process)
        }
        for place, call in enumerate(calls)
    ]
    needed = {place for place, call in enumerate(calls) if call.ok}

    @cache
    def extends(taken, state):
        steps = (
            (at, model.step(state, call)) for at, call in enumerate(calls) if at not in taken and past[at] <= taken
        )
        return needed <= taken or any(after is not ILLEGAL and extends(taken | {at}, after) for at, after in steps)

    return extends(frozenset(), model.initial)
