"""Which write to a register wins: the later one by right clocks, and by any clocks one that has seen the other."""

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from checkers.types import TYPES
from checkers.types.data_type import place_in_time
from knhk_mesh.crdt.write_time import CLOCKS_MAX, MICROSECONDS_MAX, time_after
from knhk_mesh.effects import Instant
from knhk_mesh.errors import BadCommit
from knhk_mesh.formats.commits import Operation, _open_body
from knhk_mesh.ledger.replica import committed
from knhk_mesh.requests import ClientOperation, Read, Write
from tests.mesh_shell import WALL, Shell

SECOND = 10**9
YEAR = 365 * 86_400 * SECOND
TODAY = WALL + 3 * YEAR
"""Far from the date at which the clocks of commits begin."""

PLACES = {
    "register": lambda value: ClientOperation("r", "lwwregister", "write", value),
    "map": lambda value: ClientOperation("r", "ormap", "update", ["k", "lwwregister", "write", value]),
    "map in a map": lambda value: ClientOperation(
        "r", "ormap", "update", ["k", "ormap", "update", ["j", "lwwregister", "write", value]]
    ),
}
each_place = pytest.mark.parametrize("place", PLACES.values(), ids=PLACES)


def write(shell, number, wall, *operations):
    shell.take(number, shell.nodes[number].submit(Instant(shell.now, wall), 0, Write(operations)))


def spread(shell):
    for _ in range(3):
        shell.round()


def shown(shell, place):
    """The values that the nodes show."""
    asked = place("")
    values = set()
    for number in range(len(shell.nodes)):
        value = shell.submit(number, Read(asked.object, asked.type)).value
        while isinstance(value, dict):
            (value,) = value.values()
        values.add(value)
    return values


@each_place
@pytest.mark.parametrize("delay", [1000, SECOND, YEAR])
def test_the_later_write_wins_although_the_other_node_has_more_commits(place, delay):
    shell = Shell(2)
    for value in ("first", "second", "earlier"):
        write(shell, 0, TODAY, place(value))
        write(shell, 0, TODAY, ClientOperation("other", "gcounter", "increment", 1))
    write(shell, 1, TODAY + delay, place("later"))
    spread(shell)
    assert shown(shell, place) == {"later"}
    shell.restart(0)
    assert shown(shell, place) == {"later"}


@each_place
def test_the_later_write_still_wins_after_a_wrong_clock_has_written(place):
    shell = Shell(3)
    write(shell, 2, TODAY + 50 * YEAR, place("from the future"))
    spread(shell)
    for step in range(2 * CLOCKS_MAX):
        write(shell, 0, TODAY + step, place("earlier"))
    write(shell, 1, TODAY + SECOND, place("later"))
    spread(shell)
    assert shown(shell, place) == {"later"}


@each_place
def test_a_write_replaces_the_value_while_the_clocks_run_backwards(place):
    shell = Shell(2)
    for step in range(2 * CLOCKS_MAX):
        write(shell, step % 2, TODAY - step * 10 * YEAR, place(step))
        spread(shell)
        assert shown(shell, place) == {step}


def test_the_greatest_time_of_a_byzantine_node_blocks_no_write():
    shell = Shell(2)
    node = shell.nodes[1]
    greatest = (MICROSECONDS_MAX,) * CLOCKS_MAX
    node.replica.write(shell.instant(), [Operation("r", "lwwregister", "write", "for ever")], time=greatest)
    spread(shell)
    assert shown(shell, PLACES["register"]) == {"for ever"}
    for value in ("b", "a"):
        write(shell, 0, TODAY, PLACES["register"](value))
        spread(shell)
        assert shown(shell, PLACES["register"]) == {value}


def test_of_two_batches_with_right_clocks_the_later_wins_in_each_register():
    shell = Shell(2)
    write(shell, 0, TODAY - SECOND, ClientOperation("x", "lwwregister", "write", "before"))
    for number in range(2):
        write(
            shell, number, TODAY + number * SECOND, *(ClientOperation(r, "lwwregister", "write", number) for r in "xy")
        )
    spread(shell)
    assert {shell.submit(0, Read(name, "lwwregister")).value for name in "xy"} == {1}


@each_place
@pytest.mark.parametrize("others", [1, 2], ids=["the commit has the right time", "the commit has the wrong time"])
def test_a_batch_does_not_spread_the_time_of_a_wrong_clock(place, others):
    shell = Shell(2)
    names = [f"other{number}" for number in range(others)]
    write(shell, 0, TODAY + YEAR, *(ClientOperation(name, "lwwregister", "write", "wrong clock") for name in names))
    write(shell, 0, TODAY, place("earlier"), *(ClientOperation(name, "lwwregister", "write", "new") for name in names))
    write(shell, 1, TODAY + SECOND, place("later"))
    spread(shell)
    shell.restart(0)
    assert shown(shell, place) == {"later"}
    assert {shell.submit(node, Read(name, "lwwregister")).value for node in range(2) for name in names} == {"new"}


def test_each_key_of_a_map_has_its_own_time_and_the_checkers_read_it():
    def update(key):
        return ClientOperation("m", "ormap", "update", ["outer", "ormap", "update", [key, "lwwregister", "write", 1]])

    shell = Shell(1)
    write(shell, 0, TODAY + YEAR, update("b"))
    write(shell, 0, TODAY, *map(update, "abc"))
    event = committed(shell.nodes[0].replica.last_own).data
    today, ahead = TODAY // 1000, (TODAY + YEAR) // 1000
    times = [place_in_time(operation, number, event).time for number, operation in enumerate(event["operations"])]
    assert times == [(today,), (ahead, today), (today,)]
    assert ["time" in operation for operation in event["operations"]] == [False, True, False]


@each_place
def test_the_checkers_let_the_write_win_that_has_a_time_of_its_own(place):
    shell, fold = Shell(1), TYPES[place("").type].fold()
    others = [ClientOperation(name, "lwwregister", "write", 1) for name in "xy"]
    for wall, value, more in ((TODAY + YEAR, "wrong clock", []), (TODAY, "new", others)):
        write(shell, 0, wall, place(value), *more)
        event = committed(shell.nodes[0].replica.last_own).data
        fold.take(event["operations"][0], 0, event)
    assert shown(shell, place) == {"new"}
    assert fold.value() == shell.submit(0, Read("r", place("").type)).value


def test_with_right_clocks_a_commit_has_its_time_once():
    shell = Shell(1)
    write(shell, 0, TODAY - SECOND, ClientOperation("x", "lwwregister", "write", 0))
    asked = [["x", "lwwregister", "write", 1], ["c", "gcounter", "increment", 1], ["y", "lwwregister", "write", 1]]
    write(shell, 0, TODAY, *(ClientOperation(*one) for one in asked))
    assert shell.nodes[0].replica.last_own.wire.body == msgspec.msgpack.encode([asked, None, b"", [TODAY // 1000]])


@each_place
@pytest.mark.parametrize("removes", [False, True])
def test_two_writes_of_a_batch_apply_in_order_after_a_wrong_clock(place, removes):
    shell = Shell(2)
    write(shell, 0, TODAY + YEAR, place("wrong clock"))
    others = [ClientOperation(f"other{number}", "lwwregister", "write", 1) for number in range(3)]
    between = [ClientOperation("r", "ormap", "remove", "k")] if removes else []
    write(shell, 0, TODAY, *others, place("z, the first"), *between, place("a, the second"))
    spread(shell)
    assert shown(shell, place) == {"a, the second"}


def test_a_commit_with_one_time_gives_it_to_all_its_registers():
    """Nodes of 0.8.0 have written such commits, also after a wrong clock."""
    shell = Shell(2)
    operations = [Operation(name, "lwwregister", "write", "batch") for name in "qr"]
    shell.nodes[0].replica.write(shell.instant(), operations, time=((TODAY + YEAR) // 1000, TODAY // 1000))
    write(shell, 1, TODAY + SECOND, PLACES["register"]("later"))
    spread(shell)
    assert shown(shell, PLACES["register"]) == {"batch"}


def test_equal_clocks_give_one_winner():
    shell = Shell(2)
    for number in range(2):
        write(shell, number, TODAY, PLACES["register"](number))
    spread(shell)
    assert len(shown(shell, PLACES["register"])) == 1


def test_writes_without_a_time_keep_the_order_of_their_clocks_and_can_be_replaced():
    """Nodes until 0.7.0 have written such commits."""
    shell = Shell(2)
    for number, values in enumerate((["first", "more commits"], ["later"])):
        for value in values:
            now = Instant(0, TODAY + number * SECOND)
            shell.nodes[number].replica.write(now, [Operation("r", "lwwregister", "write", value)])
    spread(shell)
    assert shown(shell, PLACES["register"]) == {"more commits"}
    write(shell, 1, 0, PLACES["register"]("new"))
    spread(shell)
    assert shown(shell, PLACES["register"]) == {"new"}


@pytest.mark.parametrize("time", [[-1], [MICROSECONDS_MAX + 1], [1] * (CLOCKS_MAX + 1), [1.5], ["1"], 1])
def test_a_commit_with_a_malformed_time_is_refused(time):
    with pytest.raises(BadCommit):
        _open_body(msgspec.msgpack.encode([[], None, b"", time]))
    with pytest.raises(BadCommit):
        _open_body(msgspec.msgpack.encode([[["r", "lwwregister", "write", 1, time]], None]))


@given(st.lists(st.integers(0, MICROSECONDS_MAX), max_size=CLOCKS_MAX), st.integers(-(2**70), 2**70))
def test_a_new_time_is_valid_and_not_below_the_one_seen(seen, wall):
    time = time_after(tuple(seen), wall)
    assert time >= tuple(seen)
    assert _open_body(msgspec.msgpack.encode([[], None, b"", time])).time == time
