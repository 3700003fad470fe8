"""Mistakes that published replicated types have had, as short runs.  `Mesh` also checks the laws after each step."""

import pytest

from checkers.laws import Mesh
from tests.own_types import replica_of


def shown(*members):
    """The one value that all of them show."""
    values = [at.replica.value() for at in members]
    assert all(value == values[0] for value in values)
    return values[0]


def test_an_element_on_both_sides_of_a_merge_can_be_removed():
    """In Riak, an element that both sides showed stayed, though each side had removed the other's add (riak_dt #82)."""
    a, b, c = Mesh(replica_of("orset"), 3)
    a.do(("add", "x"))
    b.do(("add", "x"))
    c.hear(a.tell())
    a.do(("remove", "x"))
    a.hear(b.tell())
    b.do(("remove", "x"))
    a.hear(c.tell())
    b.hear(a.tell())
    assert shown(b) == set()


def test_the_delta_of_a_remove_leaves_concurrent_adds():
    """In Akka, merging the delta of a remove dropped elements that another node had added (akka #22631, #22668)."""
    a, b = Mesh(replica_of("orset"), 2)
    b.hear(a.do(("add", "a")))
    removed = a.do(("remove", "a"))
    again, other = b.do(("add", "a")), b.do(("add", 1))
    b.hear(removed)
    a.hear(other)
    a.hear(again)
    assert shown(a, b) == {"a", 1}


def test_an_entry_that_is_updated_while_another_node_removes_it_stays():
    """In Riak, the remove of a map's field could win over a concurrent update (riak_dt #82, riak_kv #761)."""
    a, b = Mesh(replica_of("ormap"), 2)
    b.hear(a.do(("update", ["k", "ewflag", "enable", None])))
    removed = a.do(("remove", "k"))
    a.hear(b.do(("update", ["k", "ewflag", "enable", None])))
    b.hear(removed)
    assert shown(a, b) == {"k:ewflag": True}


@pytest.mark.parametrize("added_again", [False, True])
def test_a_removed_entry_comes_back_without_its_old_content(added_again):
    """In Riak, the elements of a removed inner set came back with a concurrent update of it (riak_dt #92, #93)."""
    a, b = Mesh(replica_of("ormap"), 2)
    b.hear(a.do(("update", ["f", "orset", "add", "x"])))
    b.do(("update", ["f", "orset", "add", "y"]))
    a.do(("remove", "f"))
    if added_again:
        a.do(("update", ["f", "orset", "add", "z"]))
    a.hear(b.tell())
    b.hear(a.tell())
    assert shown(a, b) == {"f:orset": ["y", "z"] if added_again else ["y"]}


def test_the_remove_of_a_counter_in_a_map_takes_only_the_amounts_that_it_saw():
    """Riak has no such counter, because it keeps only one total for each actor (riak_dt #98)."""
    a, b = Mesh(replica_of("ormap"), 2)
    b.hear(a.do(("update", ["n", "pncounter", "increment", 5])))
    b.do(("update", ["n", "pncounter", "increment", 1]))
    a.do(("remove", "n"))
    a.hear(b.tell())
    b.hear(a.tell())
    assert shown(a, b) == {"n:pncounter": 1}


def test_two_writes_at_the_same_time_have_one_winner():
    """Registers that compare only timestamps keep their own value at a tie, and never become equal."""
    a, b = Mesh(replica_of("lwwregister"), 2)
    first, second = a.do(("write", 1)), b.do(("write", "a"))
    a.hear(second)
    b.hear(first)
    assert shown(a, b) == "a"
