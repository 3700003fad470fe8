"""What the laws cannot show of the replicated types: states with forged operations, and what is refused.

States come from a small mesh of three replicas that write and merge, so that removes name dots that somebody
really saw; forged operations are thrown in, which are well-formed but name dots as a liar would: another
operation's as their own, or those of an add of some other element.
"""

from collections.abc import Callable
from dataclasses import dataclass
from functools import reduce
from graphlib import CycleError, TopologicalSorter
from hashlib import blake2b
from itertools import product
from typing import Any

import msgspec
import pytest
from hypothesis import given, reject
from hypothesis import strategies as st

from checkers import types as checked
from checkers.types.data_type import FromMeaning
from knhk_mesh.crdt import TYPES, CrdtType, InvalidOperation, Stamp
from knhk_mesh.crdt.dot import Dot, sorted_dots
from knhk_mesh.crdt.gset import GSet
from knhk_mesh.crdt.orset import ORSet
from knhk_mesh.crdt.pncounter import PNCounter

REPLICAS = 3
every_type = pytest.mark.parametrize("name", TYPES)


@dataclass(frozen=True)
class Operation:
    action: str
    value: Any
    dot: Dot


def dot(number: int) -> Dot:
    """The dot of the operation with this number; ids are hashes, so their order tells nothing of time."""
    return blake2b(b"%d" % (number // 2), digest_size=32).digest(), number % 2


def stamped(at: Dot) -> Stamp:
    """The stamp of the operation with this dot: its commit has one clock and one author."""
    return Stamp(clock=at[0][0] % 4, author=at[0][1:2], dot=at)


ELEMENTS = st.sampled_from([0, -7, 2**63 - 1, "", "a", "\u00e9", "\U0001f980"])
# So few that one element is added, seen and removed by several replicas in most runs: that is where sets go wrong.
FEW_ELEMENTS = st.just("a") | st.sampled_from([0, "a"])
AMOUNTS = st.integers(1, 3) | st.just(2**53)
DOTS = st.integers(0, 11).map(dot)
COUNTS = st.tuples(st.sampled_from(PNCounter.ACTIONS), AMOUNTS)
# The first three name what they have seen.
UPDATES = [
    ["k", "orset", "remove", "a"],
    ["k", "mvregister", "write", 1],
    ["k", "ormap", "remove", "n"],
    ["k", "orset", "add", "a"],
    ["k", "ormap", "update", ["n", "pncounter", "increment", 1]],
]

REQUESTS: dict[str, st.SearchStrategy[tuple[str, Any]]] = {
    "gcounter": st.tuples(st.just("increment"), AMOUNTS),
    "gset": st.tuples(st.just("add"), ELEMENTS),
    "lwwregister": st.tuples(st.just("write"), ELEMENTS),
    "pncounter": COUNTS,
    "orset": st.tuples(st.sampled_from(ORSet.ACTIONS), FEW_ELEMENTS),
    "ewflag": st.tuples(st.sampled_from(["enable", "disable"]), st.none()),
    "mvregister": st.tuples(st.just("write"), FEW_ELEMENTS),
    "ormap": st.tuples(st.just("update"), st.sampled_from(UPDATES)) | st.just(("remove", "k")),
    "rwset": st.tuples(st.sampled_from(["add", "remove"]), FEW_ELEMENTS),
    "twopset": st.tuples(st.sampled_from(["add", "remove"]), FEW_ELEMENTS),
}


def naming_dots(request: tuple[str, Any]) -> st.SearchStrategy[tuple[str, Any]]:
    """The request as an operation that names any dots."""
    dots = st.sets(DOTS, max_size=4).map(sorted_dots)
    return dots.map(lambda named: (request[0], [request[1], named]))


FORGED: dict[str, st.SearchStrategy[tuple[str, Any]]] = {
    "gcounter": REQUESTS["gcounter"],
    "gset": REQUESTS["gset"],
    "lwwregister": REQUESTS["lwwregister"],
    "pncounter": COUNTS,
    "orset": st.tuples(st.just("add"), ELEMENTS) | st.tuples(st.just("remove"), ELEMENTS).flatmap(naming_dots),
    "ewflag": REQUESTS["ewflag"].flatmap(naming_dots),
    "mvregister": REQUESTS["mvregister"].flatmap(naming_dots),
    "ormap": st.tuples(st.just("update"), st.sampled_from(UPDATES[:3])).flatmap(naming_dots)
    | st.just(("remove", "k")).flatmap(naming_dots),
    "rwset": REQUESTS["rwset"].flatmap(naming_dots),
    "twopset": REQUESTS["twopset"],
}


def simulate(kind: type[CrdtType], steps: list[tuple[int, Any]]) -> list[Operation]:
    """The operations of a run: a step is a replica and either a client's request or the replica it merges."""
    replicas = [kind() for _ in range(REPLICAS)]
    operations = []
    for number, (at, step) in enumerate(steps):
        if isinstance(step, int):
            replicas[at].absorb(replicas[step])
            continue
        action, argument = step
        operation = Operation(action, replicas[at].prepare(action, argument), dot(number))
        replicas[at].apply(operation.action, operation.value, stamped(operation.dot))
        operations.append(operation)
    return operations


def operations_of(name: str) -> st.SearchStrategy[list[Operation]]:
    replica = st.integers(0, REPLICAS - 1)
    steps = st.lists(st.tuples(replica, REQUESTS[name] | replica), max_size=10)
    honest = steps.map(lambda drawn: simulate(TYPES[name], drawn))
    forged = st.lists(st.builds(lambda drawn, at: Operation(*drawn, at), FORGED[name], DOTS), max_size=3)
    return st.builds(lambda mine, theirs: mine + theirs, honest, forged)


OPERATIONS = {name: operations_of(name) for name in TYPES}
SUBSETS = st.integers(0, 2**15 - 1)  # one bit an operation: one draw is cheaper than a list of them
SNAPSHOTS = st.lists(SUBSETS, max_size=3)


def copy_of(state: CrdtType) -> CrdtType:
    return type(state)().join(state)


def delta_of(name: str, operation: Operation) -> CrdtType:
    return TYPES[name].delta(operation.action, operation.value, stamped(operation.dot))


def state_of(name: str, operations: list[Operation]) -> CrdtType:
    state = TYPES[name]()
    for operation in operations:
        state.apply(operation.action, operation.value, stamped(operation.dot))
    return state


def part_of(run: list[Operation], subset: int) -> list[Operation]:
    return [operation for place, operation in enumerate(run) if subset >> place & 1]


def draw_states(data: st.DataObject, name: str, count: int) -> list[CrdtType]:
    """States of one run, each knowing any part of it: also effects whose causes it has not seen."""
    run = data.draw(OPERATIONS[name], label="operations")
    return [state_of(name, part_of(run, data.draw(SUBSETS, label="known"))) for _ in range(count)]


def check_that_any_order_of_operations_gives_one_state(name: str, run: list[Operation], data: st.DataObject) -> None:
    expected, state = state_of(name, run), state_of(name, data.draw(st.permutations(run + run[::2])))
    assert (state.encode(), state.value()) == (expected.encode(), expected.value())


# Deltas and joins.  Nodes use only `apply`: see test_replicas.py


def check_that_an_operation_only_grows_the_state_by_the_join_with_its_delta(name: str, run: list[Operation]) -> None:
    applied = TYPES[name]()
    for operation in run:
        delta = delta_of(name, operation)
        joined = applied.join(delta)
        before, absorbed = copy_of(applied), copy_of(applied)
        absorbed.absorb(delta)
        applied.apply(operation.action, operation.value, stamped(operation.dot))
        assert before.join(applied) == applied
        assert applied == joined == absorbed
        assert applied.value() == joined.value() == absorbed.value()


def check_that_deltas_and_snapshots_give_one_state(name: str, run: list[Operation], data: st.DataObject) -> None:
    expected = reduce(lambda state, operation: state.join(delta_of(name, operation)), run, TYPES[name]())
    snapshots = [state_of(name, part_of(run, subset)) for subset in data.draw(SNAPSHOTS)]
    deltas = [delta_of(name, operation) for operation in run + run[::2]]
    state = TYPES[name]()
    for delivery in data.draw(st.permutations(deltas + snapshots)):
        state.absorb(delivery)
    assert state == expected
    assert state.encode() == expected.encode()
    assert state.value() == expected.value()


@pytest.mark.smoke
@every_type
@given(data=st.data())
def test_operations_deltas_and_snapshots_give_one_state_in_any_order_also_if_forged(name, data):
    """The three laws share each run, because drawing it costs more than checking them."""
    run = data.draw(OPERATIONS[name])
    check_that_any_order_of_operations_gives_one_state(name, run, data)
    check_that_an_operation_only_grows_the_state_by_the_join_with_its_delta(name, run)
    check_that_deltas_and_snapshots_give_one_state(name, run, data)


@pytest.mark.parametrize("name", ["orset", "rwset", "twopset"])
def test_the_join_of_any_two_parts_of_a_short_run_knows_both(name):
    for actions in product(["add", "remove"], repeat=3):
        run = simulate(TYPES[name], [(0, (action, "a")) for action in actions])
        states = [state_of(name, part_of(run, subset)) for subset in range(8)]
        for left, right in product(range(8), repeat=2):
            assert states[left].join(states[right]) == states[left | right]


# Arguments


@every_type
@given(data=st.data())
def test_arguments_are_not_mutated_and_nothing_is_shared(name, data):
    a, b, later = draw_states(data, name, 3)
    run = data.draw(OPERATIONS[name])
    inputs = [(state, state.encode()) for state in (a, b, later)]
    joined, absorbing = a.join(b), TYPES[name]()
    absorbing.absorb(a)
    absorbing.absorb(b)
    for grown in (joined, absorbing):
        grown.absorb(later)
        for operation in run:
            grown.apply(operation.action, operation.value, stamped(operation.dot))
        if isinstance(value := grown.value(), list):
            value.append("a reader may do as it likes with its copy")
    assert joined == absorbing
    assert joined.value() == absorbing.value()
    for state, before in inputs:
        assert state.encode() == before


LONG = "\u00e9" * 513
ONE, TWO = list(dot(0)), list(dot(1))
DEEP = reduce(lambda inner, _: ["k", "ormap", "update", inner], range(8), ["k", "gset", "add", 1])
ILL_FORMED = [
    ("ewflag", "enable", [True, []], "enable has no value, got bool"),
    ("gcounter", "decrement", 1, "GCounter: unknown action 'decrement'; one of increment"),
    ("gset", "remove", 1, "unknown action 'remove'; one of add"),
    ("gset", "add", True, "got bool"),
    ("gset", "add", 1.0, "got float"),
    ("gset", "add", None, "got NoneType"),
    ("gset", "add", [1], "got list"),
    ("gset", "add", b"a", "got bytes"),
    ("gset", "add", 2**63, "64 bits"),
    ("gset", "add", -(2**63) - 1, "64 bits"),
    ("gset", "add", LONG, "1026 bytes"),
    ("gset", "add", "x" * 1025, "1025 bytes"),
    ("gset", "add", "\ud800", "lone surrogate"),
    ("lwwregister", "add", 1, "unknown action 'add'; one of write"),
    ("lwwregister", "write", None, "got NoneType"),
    ("pncounter", "add", 1, "unknown action 'add'; one of increment, decrement"),
    ("pncounter", "increment", 0, "from 1 to"),
    ("pncounter", "decrement", -1, "from 1 to"),
    ("pncounter", "increment", 2**53 + 1, "from 1 to"),
    ("pncounter", "increment", True, "got bool"),
    ("pncounter", "increment", 1.0, "got float"),
    ("pncounter", "increment", "1", "got str"),
    ("ormap", "update", [["k", "gset", "add"], []], "an update is [key, type, action, value]"),
    ("ormap", "update", [["k", "nothing", "add", 1], []], 'unknown type "nothing"'),
    ("ormap", "update", [["k", "gset", "remove", 1], []], "unknown action 'remove'; one of add"),
    ("ormap", "update", [["k", "gset", "add", 1], [ONE]], "add of gset names no dots, got 1"),
    ("ormap", "update", [DEEP, []], "9 maps inside each other; at most 8"),
    ("ormap", "remove", [1, []], "a key is a string, got int"),
    ("orset", "clear", None, "unknown action 'clear'; one of add, remove"),
    ("orset", "add", False, "got bool"),
    ("orset", "add", LONG, "1026 bytes"),
    ("orset", "remove", "a", "a pair [client's value, dots seen]"),
    ("orset", "remove", ["a"], "a pair [client's value, dots seen]"),
    ("orset", "remove", [None, []], "got NoneType"),
    ("orset", "remove", ["a", None], "expected a list"),
    ("orset", "remove", ["a", [ONE[0]]], "a pair [commit id, index]"),
    ("orset", "remove", ["a", [[b"short", 0]]], "32 bytes"),
    ("orset", "remove", ["a", [["x" * 32, 0]]], "32 bytes"),
    ("orset", "remove", ["a", [[ONE[0], -1]]], "index"),
    ("orset", "remove", ["a", [[ONE[0], 2**32]]], "index"),
    ("orset", "remove", ["a", [[ONE[0], True]]], "index"),
    ("orset", "remove", ["a", [TWO, ONE]], "strictly ascending"),
    ("orset", "remove", ["a", [ONE, ONE]], "strictly ascending"),
]


@pytest.mark.parametrize(("name", "action", "value", "says"), ILL_FORMED)
def test_an_ill_formed_operation_is_refused_in_one_line(name, action, value, says):
    kind, state = TYPES[name], TYPES[name]()
    attempts: list[Callable[[], object]] = [
        lambda: kind.check(action, value),
        lambda: kind.delta(action, value, stamped(dot(0))),
        lambda: state.apply(action, value, stamped(dot(0))),
    ]
    for attempt in attempts:
        with pytest.raises(InvalidOperation) as caught:
            attempt()
        assert says in str(caught.value)
        assert "\n" not in str(caught.value) and len(str(caught.value)) < 200
    assert state == kind()


@every_type
@given(data=st.data())
def test_well_formed_operations_pass_the_check_also_after_the_wire(name, data):
    for operation in data.draw(OPERATIONS[name]):
        TYPES[name].check(operation.action, operation.value)
        read = msgspec.msgpack.decode(msgspec.msgpack.encode(operation.value))
        assert TYPES[name].delta(operation.action, read, stamped(operation.dot)) == delta_of(name, operation)


# What each type means: the checkers compute the same value from the operations alone


def as_told(value: Any) -> Any:
    """A value as a history has it: ids are in hexadecimal."""
    if isinstance(value, (list, tuple)):
        return [as_told(one) for one in value]
    return value.hex() if isinstance(value, bytes) else value


@every_type
@given(data=st.data())
def test_the_value_is_what_the_checkers_compute(name, data):
    """An id is a hash of its commit.  So no two operations have one dot, and naming never leads in a circle."""
    run = list({operation.dot: operation for operation in data.draw(OPERATIONS[name])}.values())
    naming = [one for one in run if one.action in TYPES[name].NAMES_SEEN]
    try:
        TopologicalSorter({one.dot: [(id, place) for id, place in one.value[1]] for one in naming}).prepare()
    except CycleError:
        reject()
    value, kind = state_of(name, run).value(), checked.TYPES[name]
    for fold in (FromMeaning(kind), kind.fold()):
        for operation in run:
            clock, author, (commit, place), _ = stamped(operation.dot)
            told = {"clock": clock, "author": author.hex(), "id": commit.hex()}
            fold.take({"action": operation.action, "value": as_told(operation.value)}, place, told)
        assert fold.differs(dict.fromkeys(value) if kind.shows == "elements" else value) is None


@pytest.mark.parametrize("kind", [GSet, ORSet])
@given(elements=st.lists(st.integers(-(2**63), 2**63 - 1) | st.text(max_size=4)))
def test_a_set_lists_integers_then_strings_each_ascending(kind, elements):
    state = kind()
    for number, element in enumerate(elements):
        state.apply("add", element, stamped(dot(number)))
    value = state.value()
    integers = [element for element in value if isinstance(element, int)]
    strings = [element for element in value if isinstance(element, str)]
    assert value == sorted(set(integers)) + sorted(set(strings))
    assert set(value) == set(elements)


def replicas_of_orset(*, adds: list[tuple[str, Dot]]) -> tuple[ORSet, ORSet]:
    pair = ORSet(), ORSet()
    for replica in pair:
        for element, at in adds:
            replica.apply("add", element, stamped(at))
    return pair


def test_an_add_wins_over_a_concurrent_remove():
    left, right = replicas_of_orset(adds=[("x", dot(0))])
    left.apply("remove", left.prepare("remove", "x"), stamped(dot(1)))
    right.apply("add", "x", stamped(dot(2)))
    assert left.value() == []
    assert left.join(right).value() == ["x"]


def test_a_remove_takes_away_only_the_dots_that_it_saw():
    left, right = replicas_of_orset(adds=[("x", dot(0)), ("x", dot(1))])
    right.apply("add", "x", stamped(dot(2)))
    seen = left.prepare("remove", "x")
    assert seen == ["x", sorted_dots([dot(0), dot(1)])]
    right.apply("remove", seen, stamped(dot(3)))
    assert right.prepare("remove", "x") == ["x", [list(dot(2))]]


def test_an_element_that_both_sides_hold_does_not_survive_its_removal():
    left, right = replicas_of_orset(adds=[("x", dot(0))])
    left.apply("remove", left.prepare("remove", "x"), stamped(dot(1)))
    assert left.join(right).value() == right.join(left).value() == []


def test_a_removal_that_arrives_before_its_add_wins_over_it():
    late, early = ORSet(), ORSet.delta("remove", ["x", [list(dot(0))]], stamped(dot(1)))
    late.apply("add", "x", stamped(dot(0)))
    early.apply("add", "x", stamped(dot(0)))
    assert early.value() == early.join(late).value() == []


def test_an_element_can_be_added_again_after_its_removal():
    state, _ = replicas_of_orset(adds=[("x", dot(0))])
    state.apply("remove", state.prepare("remove", "x"), stamped(dot(1)))
    state.apply("add", "x", stamped(dot(2)))
    assert state.value() == ["x"]


def test_removing_what_is_absent_is_well_formed_and_does_nothing():
    state, untouched = replicas_of_orset(adds=[("x", dot(0))])
    absent = state.prepare("remove", "y")
    ORSet.check("remove", absent)
    state.apply("remove", absent, stamped(dot(1)))
    assert state == untouched


def test_a_removal_that_names_the_dot_of_another_element_strikes_nothing():
    state, _ = replicas_of_orset(adds=[("x", dot(0)), ("y", dot(1))])
    state.apply("remove", ["x", [list(dot(1))]], stamped(dot(2)))
    assert state.value() == ["x", "y"]


@pytest.mark.parametrize("element", [None, ["unhashable"], True])
def test_preparing_to_remove_what_is_no_element_is_refused(element):
    with pytest.raises(InvalidOperation):
        ORSet().prepare("remove", element)


def test_a_counter_counts_both_branches_of_a_fork_and_each_of_them_once():
    left = PNCounter.delta("increment", 5, stamped(dot(0)))
    right = PNCounter.delta("decrement", 3, stamped(dot(2)))
    merged = left.join(right).join(left)
    merged.absorb(right)
    assert merged.value() == 2


def test_a_counter_joins_though_a_forged_snapshot_gives_one_dot_two_amounts():
    small, large = (PNCounter.delta("increment", amount, stamped(dot(0))) for amount in (1, 9))
    assert small.join(large).value() == large.join(small).value() == 9


def test_an_orset_element_that_both_sides_show_keeps_no_dot_that_one_of_them_removed():
    both = ORSet.delta("add", "a", stamped(dot(0))).join(ORSet.delta("add", "a", stamped(dot(1))))
    one_removed = both.join(ORSet.delta("remove", ["a", sorted_dots([dot(0)])], stamped(dot(2))))
    assert both.value() == one_removed.value() == ["a"]
    for joined in (both.join(one_removed), one_removed.join(both)):
        last = joined.join(ORSet.delta("remove", ["a", sorted_dots([dot(1)])], stamped(dot(3))))
        assert last.value() == []


def test_a_pncounter_snapshot_that_is_joined_twice_counts_once():
    snapshot = PNCounter.delta("increment", 2, stamped(dot(0))).join(PNCounter.delta("decrement", 5, stamped(dot(1))))
    state = PNCounter()
    for _ in range(2):
        state.absorb(snapshot)
        assert state.value() == -3 and state.join(snapshot).value() == -3
