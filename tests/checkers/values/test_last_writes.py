"""Node 0 writes, then node 1 writes, and all nodes agree on a final read."""

from itertools import count, islice
from random import Random

import pytest

from checkers.types.ormap import meaning
from checkers.types.update import Update
from harness.plan.workloads import BUNDLED
from harness.plan.workloads.workload import Shares
from tests.checkers.histories import Book, header

UPDATE = ("update", ["a", "gset", "add", 1])


def verdict(type, first, second, final, *, overlap=False):
    book = Book(header(s=type, checks=["last_writes"]))
    earlier = book.begin(first[0], 0, "s", first[1])
    if not overlap:
        book.end(earlier)
    book.do(second[0], 1, "s", second[1])
    if overlap:
        book.end(earlier)
    book.phase("heal")
    for node in range(3):
        book.read(node, final, final=True)
    return book.judge("last_writes").validity


@pytest.mark.parametrize(
    ("type", "first", "second", "final"),
    [
        ("mvregister", ("write", 1), ("write", 2), [1]),
        ("ewflag", ("disable", None), ("enable", None), False),
        ("ormap", ("remove", "a"), UPDATE, {}),
    ],
)
def test_a_write_that_had_ended_cannot_have_replaced_a_later_one(type, first, second, final):
    assert verdict(type, first, second, final) == "invalid"
    assert verdict(type, first, second, final, overlap=True) == "valid"


@pytest.mark.parametrize(
    ("type", "first", "second", "final"),
    [
        ("mvregister", ("write", 1), ("write", 2), [2]),
        ("mvregister", ("write", 1), ("write", 2), [1, 2]),
        ("ewflag", ("enable", None), ("disable", None), True),
        ("ewflag", ("enable", None), ("disable", None), False),
        ("ormap", UPDATE, ("remove", "a"), {"a:gset": [1]}),
        ("ormap", UPDATE, ("remove", "a"), {}),
    ],
)
def test_a_later_write_need_not_have_seen_an_earlier_one(type, first, second, final):
    assert verdict(type, first, second, final) == "valid"


def update(*value):
    return "update", ["a", *value]


@pytest.mark.parametrize(
    ("write", "kept", "emptied"),
    [
        (update("lwwregister", "write", 7), 7, None),
        (update("lwwregister", "write", 7), 7, 8),
        (update("mvregister", "write", 7), [7], []),
        (update("orset", "add", 1), [1], []),
        (update("rwset", "add", 1), [1], []),
        (update("gset", "add", 1), [1], [1, 2]),
        (update("gcounter", "increment", 5), 5, 0),
        (update("pncounter", "decrement", 2), -2, -4),
        (update("ormap", "update", ["b", "gcounter", "increment", 1]), {"b:gcounter": 1}, {"b:gcounter": 2}),
        (update("ewflag", "enable", None), True, False),
        (update("ewflag", "disable", None), False, True),
        (update("ormap", "update", ["b", "orset", "add", 1]), {"b:orset": [1]}, {"b:orset": []}),
        (update("ormap", "remove", "b"), {}, {"b:ewflag": False}),
    ],
)
def test_a_map_must_keep_the_values_of_its_keys(write, kept, emptied):
    name = f"a:{write[1][1]}"
    assert verdict("ormap", ("remove", "z"), write, {name: kept}) == "valid"
    assert verdict("ormap", ("remove", "z"), write, {name: emptied}) == "invalid"


@pytest.mark.parametrize("first_seed", range(0, 300, 100))
def test_replicas_that_follow_the_definition_of_a_map_pass(first_seed):
    for seed in range(first_seed, first_seed + 100):
        result = replicated_map(Random(seed)).judge("last_writes")
        assert not result.anomalies, seed


def replicated_map(random):
    """Three nodes take the load's operations, and merge at random.  `seen` has a bit for each update of a node."""
    book, updates, seen = Book(header(s="ormap", checks=["last_writes"])), [], [0, 0, 0]

    def value_of(bits):
        return meaning([update for update in updates if bits >> update.number & 1])

    for action, value, _ in islice(BUNDLED["ormap"].operations(Shares(reads=0.3, removes=0.15), random, count()), 120):
        node = random.randrange(3)
        if random.random() < 0.3:
            seen[node] |= random.choice(seen)
        if action == "read":
            book.read(node, value_of(seen[node]))
            continue
        book.do(action, node, "s", value)
        updates.append(Update((action, value), len(updates), seen[node]))
        seen[node] |= 1 << updates[-1].number
    book.phase("heal")
    book.finals(value_of(seen[0] | seen[1] | seen[2]))
    return book
