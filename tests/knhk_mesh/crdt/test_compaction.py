"""A state that is compacted and restored at any moments equals one that never is."""

from random import Random

import msgspec
import pytest

from knhk_mesh.crdt import TYPES, Stamp, ormap

AUTHOR = b"a" * 32
STEPS = 60


class Past:
    def __init__(self):
        self.applied = set()
        self.aside = []

    def has_applied(self, commit_id):
        return commit_id in self.applied

    def put_aside(self, data):
        self.aside.append(data)
        return len(self.aside) - 1

    def fetch(self, number):
        return self.aside[number]


def request(kind, random, depth=0):
    action = random.choice(TYPES[kind].ACTIONS)
    if kind == "ewflag":
        return action, None
    if kind != "ormap":
        return action, random.choice([1, 2, 2**53] if "counter" in kind else [1, 2, "x"])
    key = random.choice("ab")
    if random.random() < 0.15:
        return "remove", key
    inner = random.choice([name for name in TYPES if name != "ormap"] + ["ormap"] * (4 if depth < 2 else 0))
    return "update", [key, inner, *request(inner, random, depth + 1)]


def operations(kind, random):
    """Those of two authors who seldom meet.  They are shuffled a little, so that some removes overtake their adds."""
    authors, made = [TYPES[kind](), TYPES[kind]()], []
    for number in range(STEPS):
        author = random.choice(authors)
        action, value = request(kind, random)
        made.append((action, author.prepare(action, value), Stamp(number, AUTHOR, (number.to_bytes(32, "big"), 0))))
        author.apply(*made[-1])
        if random.random() < 0.1:
            authors[0].absorb(authors[1])
    return sorted(made, key=lambda operation: operation[2].clock + random.uniform(0, 12))


@pytest.mark.parametrize("kind", TYPES)
def test_compaction_changes_no_value_and_no_later_operation(kind):
    for seed in range(40 if kind == "ormap" else 8):
        random, past = Random(seed), Past()
        whole, compacted = TYPES[kind](), TYPES[kind]()
        for action, value, stamp in operations(kind, random):
            whole.apply(action, value, stamp)
            compacted.apply(action, value, stamp)
            past.applied.add(stamp.dot[0])
            if random.random() < 0.4:
                compacted.compact(past)
            if random.random() < 0.3:
                compacted = TYPES[kind].restore(compacted.snapshot(), past)
            assert (compacted.value(), compacted.summary()) == (whole.value(), whole.summary())
            asked = request(kind, random)
            assert compacted.prepare(*asked) == whole.prepare(*asked)


@pytest.mark.parametrize(
    ("kind", "requests"),
    [
        ("pncounter", [("increment", 1), ("decrement", 1)]),
        ("orset", [("add", 1), ("remove", 1)]),
        ("rwset", [("add", 1), ("remove", 1)]),
        ("mvregister", [("write", 1)]),
        ("ewflag", [("enable", None), ("disable", None)]),
        ("ormap", [("update", ["k", "lwwregister", "write", 1]), ("update", ["k", "gcounter", "increment", 1])]),
        ("ormap", [("update", ["k", "ormap", "update", ["inner", "mvregister", "write", 1]])]),
    ],
)
def test_the_snapshot_of_a_value_that_keeps_its_size_does_not_grow(kind, requests):
    state, past, sizes = TYPES[kind](), Past(), []
    for number in range(400):
        action, value = requests[number % len(requests)]
        dot = (number.to_bytes(32, "big"), 0)
        state.apply(action, state.prepare(action, value), Stamp(1 << 40, AUTHOR, dot))
        past.applied.add(dot[0])
        if number % 40 == 39:
            state.compact(past)
            sizes.append(len(state.snapshot()))
    assert sizes[-1] <= sizes[0] + 8  # some numbers have become longer


def updated(state, number, *update):
    stamp = Stamp(number, AUTHOR, (number.to_bytes(32, "big"), 0))
    state.apply("update", state.prepare("update", list(update)), stamp)


def count_calls(monkeypatch, owner, name):
    calls, function = [], getattr(owner, name)
    monkeypatch.setattr(owner, name, lambda *arguments: calls.append(name) or function(*arguments))
    return calls


@pytest.mark.parametrize("restarts", [False, True])
@pytest.mark.parametrize(
    "write", [("lwwregister", "write", 1), ("orset", "add", 1), ("gcounter", "increment", 1)], ids=lambda one: one[0]
)
def test_a_read_of_a_map_computes_only_the_busy_keys_that_have_changed(monkeypatch, write, restarts):
    state, past = TYPES["ormap"](), Past()
    for number in range(150):
        updated(state, number, f"key{number % 100}", *write)
    if restarts:
        state.compact(past)
        state = TYPES["ormap"].restore(state.snapshot(), past)
    computed = count_calls(monkeypatch, TYPES[write[0]], "value")
    assert len(state.value()) == 100 and not computed
    for number in range(150, 250):
        updated(state, number, "key7", *write)
    assert len(computed) < ormap.FEW_UPDATES
    computed.clear()
    assert state.value() == state.value() and len(computed) == 1


def test_the_view_of_a_map_equals_that_of_a_new_map_with_its_updates():
    for seed in range(20):
        state = TYPES["ormap"]()
        for step, operation in enumerate(operations("ormap", Random(seed))):
            state.apply(*operation)
            if step % 7 == 0:
                expected = TYPES["ormap"]().join(state).value()
                assert list(state.value().items()) == sorted(expected.items())


def test_a_caller_may_change_the_value_of_a_map():
    state = TYPES["ormap"]()
    updated(state, 0, "k", "ormap", "update", ["j", "gset", "add", 1])
    value = state.value()
    value["k:ormap"]["j:gset"].append(2)
    value["k:ormap"]["other"] = value["other"] = 3
    assert state.value() == {"k:ormap": {"j:gset": [1]}}


@pytest.mark.parametrize("fields", [3, 4], ids=["as 0.8.0 wrote it", "with the view"])
def test_the_snapshot_of_a_map_keeps_a_counter_beyond_64_bits(fields):
    state, past = TYPES["ormap"](), Past()
    for number in range(2**11 + 1):
        updated(state, number, "k", "gcounter", "increment", 2**53)
    updated(state, 2**12, "j", "ewflag", "enable", None)
    state.compact(past)
    snapshot = msgspec.msgpack.encode(msgspec.msgpack.decode(state.snapshot())[:fields])
    assert TYPES["ormap"].restore(snapshot, past).value() == {"j:ewflag": True, "k:gcounter": 2**64 + 2**53}
