"""Updates that are made while hearing, snapshots, the order of each writer, and what the result says of them."""

import pickle
import warnings

import pytest

from knhk import LawBroken, Mesh, Replica, laws, meanings
from tests.checkers.laws.verdicts import assert_passes, script_of_failure
from tests.further_cases import nightly


class OneChair(Replica):
    """Guests ask for the chair.  A replica that sees several guests sends all but the first away, as a new update."""

    order = "causal"
    hear_returns_updates = True

    def __init__(self, me):
        super().__init__(me)
        self.came, self.left = set(), set()

    def requests(self, fresh):
        return [("leave", guest) for guest in self.value()] or [("come", fresh)]

    def do(self, request):
        message = ({request[1]}, set()) if request[0] == "come" else (set(), {request[1]})
        self.take(message)
        return message

    def take(self, message):
        self.came |= message[0]
        self.left |= message[1]

    def hear(self, message):
        self.take(message)
        too_many = set(self.value()[1:])
        self.left |= too_many
        return (set(), too_many) if too_many else None

    def tell(self):
        return set(self.came), set(self.left)

    def value(self):
        return sorted(self.came - self.left)


def test_updates_of_hear_are_sent_if_the_type_asks(capsys):
    assert_passes(OneChair)
    assert "updates while hearing" in capsys.readouterr().out.splitlines()[1]


def test_a_type_that_did_not_ask_gets_a_hint():
    with pytest.raises(LawBroken, match="with the same updates") as broken:
        laws(type("Silent", (OneChair,), {"hear_returns_updates": False}), derandomize=True)()
    assert "set `hear_returns_updates`" in broken.value.__notes__[0]


def test_a_wrong_update_of_hear_is_found():
    class SendsTheWrongGuestAway(OneChair):
        def hear(self, message):
            return super().hear(message) and (set(), set(self.value()))

    script = script_of_failure(SendsTheWrongGuestAway, "with the same updates")
    assert any(line.startswith("m") and ".hear(" in line for line in script)


def test_updates_of_hear_must_come_to_an_end():
    class Echo(OneChair):
        def hear(self, message):
            self.take(message)
            return message

    assert script_of_failure(Echo, "do not come to rest")[-1] == "mesh.settle()"


class Register(Replica):
    """It sends each write, and has no state that could be merged."""

    meaning = meanings.last_writer_wins_register
    last = (0, 0, None)

    def requests(self, fresh):
        return [("write", fresh)]

    def do(self, request):
        self.last = (self.last[0] + 1, self.me, request[1])
        return self.last

    def hear(self, message):
        self.last = max(self.last, message)

    def value(self):
        return self.last[2]


class Saved(Register):
    def save(self):
        return self.last

    def load(self, saved):
        self.last = saved


class SavedAndTold(Saved):
    def tell(self):
        return self.last


def test_the_result_says_that_no_replica_has_restarted(capsys):
    assert_passes(Register, examples=1)
    _, had, lacked = capsys.readouterr().out.splitlines()
    assert had == "  had: requests (write), messages, overtaking messages, duplicate messages"
    assert "restarts (no `tell`, and no `save` and `load`)" in lacked


def test_a_snapshot_gives_restarts(capsys):
    assert_passes(Saved, examples=2)
    _, had, lacked = capsys.readouterr().out.splitlines()
    assert "restarts" in had and "restarts" not in lacked


@pytest.mark.parametrize("base", [Saved, *nightly(SavedAndTold)])
def test_a_snapshot_that_sets_its_clock_back_is_found(base):
    class SetsItsClockBack(base):
        def save(self):
            return min(self.last[0], 1), *self.last[1:]

    assert any(line.endswith(".restart()") for line in script_of_failure(SetsItsClockBack, "shows"))


class Encodes(Register):
    def tell(self):
        return self.save()

    def hear(self, message):
        super().hear(self.load(message) if isinstance(message, bytes) else message)

    def save(self):
        return pickle.dumps(self.last)

    def load(self, message):
        return pickle.loads(message)


class DecodesStatically(Encodes):
    load = staticmethod(pickle.loads)


class ReturnsAnything(SavedAndTold):
    def hear(self, message):
        super().hear(message)
        return "done"

    def save(self, path):
        raise AssertionError


@pytest.mark.parametrize("kind", [Encodes, DecodesStatically, ReturnsAnything])
def test_a_class_with_its_own_use_of_these_names_restarts_by_tell(kind, capsys):
    assert_passes(kind, examples=2)
    assert "restarts" in capsys.readouterr().out.splitlines()[1]


class Scores(Replica):
    """Each writer sets its own score.  A message has no clock, so it needs the order of its writer."""

    order = "fifo"
    once = True

    def __init__(self, me):
        super().__init__(me)
        self.scores = {}

    def requests(self, fresh):
        return [("set", self.me, fresh)]

    def do(self, request):
        self.hear(request)
        return request

    def hear(self, message):
        self.scores[message[1]] = message[2]

    def value(self):
        return dict(self.scores)


def test_a_type_can_ask_for_the_order_of_each_writer(capsys):
    assert_passes(Scores)
    assert "overtaking messages" in capsys.readouterr().out.splitlines()[1]
    script_of_failure(type("InAnyOrder", (Scores,), {"order": "any"}), "with the same updates")


def test_the_order_of_each_writer_is_not_the_causal_order():
    a, b, c = mesh = Mesh(Scores, 3)
    first, second = a.do(("set", 0, 1)), a.do(("set", 0, 2))
    b.hear(first)
    third = b.do(("set", 1, 3))
    assert [mesh.may_hear(c, message) for message in (first, second, third)] == [True, False, True]


def test_too_few_runs_are_a_warning():
    with pytest.warns(UserWarning, match="Register had time for only 0% of the usual long runs"):
        laws(Register, seconds=0.001)()
    with warnings.catch_warnings(action="error"):
        laws(Register, max_examples=1)()
