"""The laws pass correct types, and show a bug as a short script that fails again."""

import re
from importlib import import_module

import pytest
from hypothesis import Phase

from checkers.laws import LawBroken, Mesh, OneOf, Replica, latest, laws
from knhk_mesh.crdt import TYPES
from tests.further_cases import nightly
from tests.own_types import replica_of


@pytest.mark.hypothesis
@pytest.mark.parametrize("name", ["orset", *nightly(*(name for name in TYPES if name != "orset"))])
def test_every_type_of_the_mesh_keeps_the_laws(name):
    laws(replica_of(name))()


BUGS = [
    ("ewflag", "ewflag_disable_wins"),
    ("gcounter", "gcounter_keeps_the_last_amount"),
    ("gset", "gset_drops_late_adds"),
    ("lwwregister", "register_takes_the_last_to_arrive"),
    ("mvregister", "mvregister_keeps_replaced_values"),
    ("ormap", "ormap_remove_takes_unseen_updates"),
    ("orset", "remove_takes_unseen_dots"),
    ("orset", "removal_forgotten"),
    ("pncounter", "counter_dots_from_the_clock"),
    ("rwset", "rwset_add_wins"),
    ("twopset", "twopset_element_comes_back"),
]


@pytest.fixture
def restored():
    """Undo what a planted bug changes in the classes of the mesh's types."""
    classes = {base for kind in TYPES.values() for base in kind.__mro__ if base.__module__.startswith("knhk_mesh")}
    before = {one: {**vars(one)} for one in classes}
    yield
    for one, attributes in before.items():
        for name in {*vars(one)} - attributes.keys():
            delattr(one, name)
        for name, value in attributes.items():
            if vars(one)[name] is not value:
                setattr(one, name, value)


@pytest.mark.parametrize(("name", "bug"), BUGS)
def test_a_planted_bug_is_found(name, bug, restored, monkeypatch):
    """`pytest tests/checkers/laws -k planted_bug -rP` prints the number of runs until each bug was found."""
    assert {one for one, _ in BUGS} == {*TYPES}
    runs = []

    class Counted(Mesh):
        def __init__(self, *arguments, **keywords):
            runs.append(self)
            super().__init__(*arguments, **keywords)

    monkeypatch.setattr("checkers.laws.search.Mesh", Counted)
    import_module(f"tests.planted_bugs.{bug}").plant()
    with pytest.raises(LawBroken):
        laws(replica_of(name), phases=[Phase.generate])()
    print(f"{name}: {bug} was found in run {len(runs)}")


class ORSet(Replica):
    """An add is a tag; a remove takes away the tags that it saw."""

    def __init__(self, me):
        super().__init__(me)
        self.count, self.tags, self.gone = 0, set(), set()

    def requests(self, fresh):
        return [("add", "x"), ("remove", "x"), ("add", "y")]

    def new_tag(self):
        return sum(tag[1] == self.me for tag in self.tags | self.gone)

    def do(self, request):
        action, element = request
        if action == "add":
            message = {(element, self.me, self.new_tag())}, set()
        else:
            message = set(), {tag for tag in self.tags if tag[0] == element}
        self.hear(message)
        return message

    def hear(self, message):
        self.gone |= message[1]
        self.tags = (self.tags | message[0]) - self.gone

    def tell(self):
        return set(self.tags), set(self.gone)

    def value(self):
        return {tag[0] for tag in self.tags}

    @staticmethod
    def meaning(seen):
        removes = [one for one in seen if one.request[0] == "remove"]
        adds = [one for one in seen if one.request[0] == "add"]
        return {
            add.request[1]
            for add in adds
            if not any(one.saw(add) and one.request[1] == add.request[1] for one in removes)
        }


class ForgetsRemoves(ORSet):
    def hear(self, message):
        self.tags = (self.tags | message[0]) - message[1]


class SharesItsMemory(ORSet):
    def hear(self, message):
        self.tags, self.gone = (message[0], message[1]) if not self.tags else (self.tags, self.gone)
        super().hear(message)

    def tell(self):
        return self.tags, self.gone


class CountsAnew(ORSet):
    def new_tag(self):
        self.count += 1
        return self.count


class RemovesWhatItDidNotSee(ORSet):
    def do(self, request):
        if request[0] == "add":
            return super().do(request)
        self.hear((set(), message := {(request[1], who, number) for who in range(9) for number in range(9)}))
        return set(), message


class Panics(ORSet):
    class Panic(BaseException):
        pass

    def hear(self, message):
        if len(message[1]) > 1:
            raise self.Panic("attempt to subtract with overflow")
        super().hear(message)


class Register(Replica):
    """Keeps all concurrent values, but shows only one of them."""

    order = "causal"

    def __init__(self, me):
        super().__init__(me)
        self.clock, self.last = 0, (0, 0, None)

    def requests(self, fresh):
        return [fresh]

    def do(self, request):
        self.last = (self.last[0] + 1, self.me, request)
        return self.last

    def hear(self, message):
        self.last = max(self.last, message)

    def value(self):
        return self.last[2]

    @staticmethod
    def meaning(seen):
        return OneOf(one.request for one in latest(seen)) if seen else None


class LastToArrive(Register):
    def hear(self, message):
        self.last = message


class Total(Replica):
    """A sum of all requests: each message counts once."""

    once = True

    def __init__(self, me):
        super().__init__(me)
        self.total = 0

    def requests(self, fresh):
        return [1, 2]

    def do(self, request):
        self.total += request
        return request

    def hear(self, message):
        self.total += message

    def value(self):
        return self.total

    @staticmethod
    def meaning(seen):
        return sum(one.request for one in seen)


class TotalOnAnyNetwork(Total):
    once = False


@pytest.mark.parametrize("kind", [ORSet, *nightly(Register, Total)])
def test_a_correct_type_keeps_them(kind):
    laws(kind)()


@pytest.mark.parametrize(
    "kind",
    [
        ForgetsRemoves,
        SharesItsMemory,
        CountsAnew,
        RemovesWhatItDidNotSee,
        Panics,
        LastToArrive,
        TotalOnAnyNetwork,
    ],
)
def test_a_bug_is_a_short_script_that_fails_again(kind):
    with pytest.raises(LawBroken) as broken:
        laws(kind, max_examples=1000)()
    _, *script = str(broken.value).splitlines()
    assert len(script) <= 12, broken.value
    names = {kind.__name__: kind}
    with pytest.raises(LawBroken):
        exec("\n".join(line.strip() for line in script), names)
    assert names["Mesh"] is Mesh


class Silent(ORSet):
    tell = Replica.tell

    def do(self, request):
        super().do(request)


def test_a_class_that_sends_nothing_does_not_pass():
    with pytest.raises(LawBroken, match="nobody hears of an update"):
        laws(Silent)()


def test_an_order_that_does_not_exist_is_refused():
    with pytest.raises(ValueError, match="it must be one of any, buffered, fifo, causal"):
        laws(type("Typo", (ORSet,), {"order": "bufered"}))


def test_a_message_that_changes_after_it_was_sent_is_named():
    with pytest.raises(LawBroken, match="m1 changed after it was sent, so return a copy"):
        laws(SharesItsMemory)()


def test_the_script_names_only_messages_that_somebody_hears():
    with pytest.raises(LawBroken) as broken:
        laws(ForgetsRemoves)()
    script = str(broken.value)
    for name in re.findall(r"(m\d+) = ", script):
        assert f"hear({name})" in script
