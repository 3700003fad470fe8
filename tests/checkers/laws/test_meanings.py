"""Each bundled meaning passes its own type, and objects to a type that converges on another rule."""

import pytest

from checkers.laws.runs import SHORT_RUNS_MAX, short_runs
from knhk import LawBroken, Mesh, Replica, Untested, laws, meanings
from tests.further_cases import nightly


class Log(Replica):
    """Keeps all requests.  Each names the earlier ones with its key that it replaces.  `show` makes a value of them."""

    def __init__(self, me):
        super().__init__(me)
        self.log, self.replaced = {}, set()

    def key(self, request):
        return request[1]

    def do(self, request):
        name = (max(self.log, default=(0,))[0] + 1, self.me)
        self.replaced |= {old for old, other in self.log.items() if self.key(other) == self.key(request)}
        self.log[name] = request

    def hear(self, message):
        self.log |= message[0]
        self.replaced |= message[1]

    def tell(self):
        return dict(self.log), set(self.replaced)

    def value(self):
        return self.show([self.log[name] for name in sorted(self.log) if name not in self.replaced])


def items(requests, action):
    return [request[1] for request in requests if request[0] == action]


class AddWinsSet(Log):
    def requests(self, fresh):
        return [("add", "x"), ("remove", "x"), ("add", "y")]

    def show(self, current):
        return set(items(current, "add"))


class RemoveWinsSet(AddWinsSet):
    def show(self, current):
        return set(items(current, "add")) - set(items(current, "remove"))


class TwoPhaseSet(AddWinsSet):
    def show(self, current):
        return set(items(self.log.values(), "add")) - set(items(self.log.values(), "remove"))


class GrowOnlySetInJson(Log):
    """Lists its items in the order of their arrival, which differs between replicas."""

    def requests(self, fresh):
        return [["add", "x"], ["add", [1, 2]]]

    def show(self, current):
        arrived = items(self.log.values(), "add")
        return [item for place, item in enumerate(arrived) if item not in arrived[:place]]


class SetWithDuplicates(GrowOnlySetInJson):
    def show(self, current):
        return items(current, "add")


class LastWriterMap(Log):
    def requests(self, fresh):
        return [("put", "k", fresh), ("remove", "k")]

    def show(self, current):
        return {"k": current[-1][2]} if current and current[-1][0] == "put" else {}


class AddWinsMap(LastWriterMap):
    def show(self, current):
        return super().show([request for request in current if request[0] == "put"])


class RemoveWinsMap(LastWriterMap):
    def show(self, current):
        return {} if items(current, "remove") else super().show(current)


class MapInWhichHigherReplicasWin(LastWriterMap):
    def show(self, current):
        return super().show([self.log[name] for name in sorted(self.log, key=lambda name: name[::-1])])


class MultiValueRegister(Log):
    def requests(self, fresh):
        return [("write", 1), ("write", 2)]

    def key(self, request):
        return None

    def show(self, current):
        return items(current, "write")


class LastWriterRegister(MultiValueRegister):
    def show(self, current):
        return current[-1][1] if current else None


class RegisterWithOneSibling(MultiValueRegister):
    def show(self, current):
        return items(current[-1:], "write")


class GreatestValue(MultiValueRegister):
    def show(self, current):
        return max(items(self.log.values(), "write"), default=None)


class Counter(Log):
    def requests(self, fresh):
        return [("add", 2), ("add", -1)]

    def show(self, current):
        return sum(items(self.log.values(), "add"))


class CounterThatStopsAtZero(Counter):
    def show(self, current):
        return max(0, super().show(current))


class EnableWinsFlag(MultiValueRegister):
    def requests(self, fresh):
        return [("enable",), ("disable",)]

    def show(self, current):
        return ("enable",) in current


class DisableWinsFlag(EnableWinsFlag):
    def show(self, current):
        return set(current) == {("enable",)}


RIGHT_AND_WRONG = {
    "grow_only_set": (GrowOnlySetInJson, SetWithDuplicates),
    "two_phase_set": (TwoPhaseSet, RemoveWinsSet),
    "add_wins_set": (AddWinsSet, RemoveWinsSet),
    "remove_wins_set": (RemoveWinsSet, AddWinsSet),
    "last_writer_wins_map": (LastWriterMap, MapInWhichHigherReplicasWin),
    "add_wins_map": (AddWinsMap, LastWriterMap),
    "remove_wins_map": (RemoveWinsMap, LastWriterMap),
    "multi_value_register": (MultiValueRegister, RegisterWithOneSibling),
    "last_writer_wins_register": (LastWriterRegister, GreatestValue),
    "counter": (Counter, CounterThatStopsAtZero),
    "enable_wins_flag": (EnableWinsFlag, DisableWinsFlag),
    "disable_wins_flag": (DisableWinsFlag, EnableWinsFlag),
}


def test_each_meaning_has_its_types():
    in_other_files = {"movable_list", "ordered_tree", "peritext", "rich_text", "tree", "undo"}
    assert {name for name in meanings.__all__ if "sequence" not in name} == {*RIGHT_AND_WRONG, *in_other_files}


@pytest.mark.parametrize("name", RIGHT_AND_WRONG)
@pytest.mark.parametrize("short_runs_max", [200, *nightly(SHORT_RUNS_MAX)])
def test_a_meaning_passes_its_type(name, short_runs_max, capsys, monkeypatch):
    monkeypatch.setattr("checkers.laws.short.SHORT_RUNS_MAX", short_runs_max)
    laws(RIGHT_AND_WRONG[name][0], meaning=getattr(meanings, name), max_examples=5)()
    assert "the meaning judged" in capsys.readouterr().out


@pytest.mark.parametrize("name", RIGHT_AND_WRONG)
def test_a_meaning_objects_to_another_rule(name):
    with pytest.raises(LawBroken, match="but its updates mean") as broken:
        laws(RIGHT_AND_WRONG[name][1], meaning=getattr(meanings, name), derandomize=True)()
    assert f"meaning=meanings.{name})" in str(broken.value)


def test_a_class_can_name_a_meaning_and_the_argument_replaces_it():
    class Named(AddWinsSet):
        meaning = meanings.remove_wins_set

    with pytest.raises(LawBroken):
        short_runs(Named)
    a, b = Mesh(Named, 2, meaning=meanings.add_wins_set)
    a.do(("add", "x"))
    b.do(("remove", "x"))
    b.hear(a.tell())
    assert b.replica.value() == {"x"}


def test_an_own_meaning_can_call_a_bundled_one():
    class Named(Counter):
        def show(self, current):
            return {"likes": super().show(current) + 1}

    with pytest.raises(LawBroken, match=r"but its updates mean \{'likes': 0\}"):
        Mesh(Named, 2, meaning=lambda seen: {"likes": meanings.counter(seen)})


def test_a_request_that_the_meaning_does_not_know_is_no_broken_law():
    with pytest.raises(Untested, match=r"meanings.counter does not understand .* it knows \('add', amount\)"):
        laws(type("Empty", (GreatestValue,), {"show": lambda self, current: 0}), meaning=meanings.counter)()
