"""Which write to a register wins: the later one by right clocks, and by any clocks one that has seen the other."""

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from knhk_mesh.crdt.write_time import CLOCKS_MAX, MICROSECONDS_MAX, time_after
from knhk_mesh.effects import Instant
from knhk_mesh.errors import BadCommit
from knhk_mesh.formats.commits import Operation, _open_body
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


def test_of_two_batches_the_same_wins_in_each_register():
    shell = Shell(2)
    write(shell, 0, TODAY + YEAR, ClientOperation("x", "lwwregister", "write", "wrong clock"))
    for number in range(2):
        write(
            shell, number, TODAY + number * SECOND, *(ClientOperation(r, "lwwregister", "write", number) for r in "xy")
        )
    spread(shell)
    assert len({shell.submit(0, Read(name, "lwwregister")).value for name in "xy"}) == 1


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


@given(st.lists(st.integers(0, MICROSECONDS_MAX), max_size=CLOCKS_MAX), st.integers(-(2**70), 2**70))
def test_a_new_time_is_valid_and_not_below_the_one_seen(seen, wall):
    time = time_after(tuple(seen), wall)
    assert time >= tuple(seen)
    assert _open_body(msgspec.msgpack.encode([[], None, b"", time])).time == time
