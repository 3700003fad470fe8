"""Sync protocols with a state for each peer: correct ones come to rest with equal replicas, and planted bugs show."""

import pytest

from knhk import Mesh, Replica, laws, meanings
from tests.checkers.laws.verdicts import assert_passes, name_of, script_of_failure
from tests.further_cases import nightly


class Items(Replica):
    meaning = meanings.grow_only_set

    def __init__(self, me):
        super().__init__(me)
        self.items = set()
        self.has = {}
        """What each peer is taken to have."""

    def requests(self, fresh):
        return [("add", fresh)] if fresh < 40 else []

    def do(self, request):
        self.items.add(request[1])

    def save(self):
        return set(self.items)

    def load(self, saved):
        self.items = saved

    def value(self):
        return set(self.items)


class Stream(Items):
    """Sends each item once on a connection."""

    def sync_start(self, peer):
        self.has[peer] = set()

    def sync_send(self, peer):
        news = self.items - self.has[peer]
        self.has[peer] |= news
        return news or None

    def sync_receive(self, peer, message):
        self.items |= message
        self.has[peer] |= message


class OneByOne(Stream):
    """Needs many rounds, and needs the order of its connection."""

    def sync_start(self, peer):
        super().sync_start(peer)
        self.has[peer, "sent"] = self.has[peer, "received"] = 0

    def sync_send(self, peer):
        if news := self.items - self.has[peer]:
            self.has[peer].add(min(news))
            self.has[peer, "sent"] += 1
            return self.has[peer, "sent"], min(news)
        return None

    def sync_receive(self, peer, message):
        self.has[peer, "received"] += 1
        assert message[0] == self.has[peer, "received"]
        super().sync_receive(peer, {message[1]})


class Acknowledged(Items):
    """Has no connections.  It sends an item until the peer has confirmed it."""

    def __init__(self, me):
        super().__init__(me)
        self.owed = {}

    def sync_send(self, peer):
        message = self.items - self.has.get(peer, set()), self.owed.pop(peer, set())
        return message if any(message) else None

    def sync_receive(self, peer, message):
        items, confirmed = message
        self.items |= items
        self.owed[peer] = self.owed.get(peer, set()) | items
        self.has[peer] = self.has.get(peer, set()) | confirmed


class AlsoMerges(Stream):
    def tell(self):
        return set(self.items)

    def hear(self, message):
        self.items |= message


class KeepsTheSmallest(Stream):
    """Makes updates while it receives: it strikes out all items but the smallest."""

    meaning = Replica.meaning
    hear_returns_updates = True

    def sync_receive(self, peer, message):
        super().sync_receive(peer, message)
        self.items |= {~item for item in sorted(self.value())[1:]}

    def value(self):
        return {item for item in self.items if item >= 0 and ~item not in self.items}


@pytest.mark.parametrize("kind", [Stream, Acknowledged, *nightly(OneByOne, AlsoMerges, KeepsTheSmallest)], ids=name_of)
def test_a_correct_protocol_passes(kind, capsys):
    assert_passes(kind)
    had = capsys.readouterr().out.splitlines()[1]
    assert "restarts, sync, lost sync messages" in had
    assert ("broken connections" in had) == (kind is not Acknowledged)


class TrustsWhatItSent(AlsoMerges):
    def sync_start(self, peer):
        self.has.setdefault(peer, set())


class SendsEachStateOnce(Items):
    """Any later message brings what a lost one had, so the bug shows only right after the loss."""

    def requests(self, fresh):
        return [("add", fresh)]

    def sync_start(self, peer):
        self.has.setdefault(peer, set())

    def sync_send(self, peer):
        if self.has[peer] == self.items:
            return None
        self.has[peer] = set(self.items)
        return set(self.items)

    def sync_receive(self, peer, message):
        self.items |= message


class SavesWhatItSent(Stream):
    def save(self):
        return set(self.items), dict(self.has)

    def load(self, saved):
        self.items, self.stored = saved

    def sync_start(self, peer):
        self.has[peer] = getattr(self, "stored", {}).pop(peer, set())


class OneStateForAllPeers(Stream):
    def sync_receive(self, peer, message):
        self.items |= message
        for has in self.has.values():
            has |= message


class Greets(AlsoMerges):
    """Answers each message, also an empty one."""

    def sync_send(self, peer):
        return super().sync_send(peer) or self.has.pop((peer, "answer"), None)

    def sync_receive(self, peer, message):
        super().sync_receive(peer, message)
        self.has[peer, "answer"] = set()


class SendsOnce(Acknowledged):
    def sync_send(self, peer):
        message = super().sync_send(peer)
        self.has[peer] = set(self.items)
        return message


class AgreesOnTooLittle(Stream):
    """Shows only the items of one writer."""

    def do(self, request):
        self.items.add((self.me, request[1]))

    def value(self):
        return {item for writer, item in self.items if writer == min(self.items)[0]}


@pytest.mark.parametrize(
    ("kind", "objection", "steps"),
    [
        (TrustsWhatItSent, "sync is at rest", 4),
        (SendsEachStateOnce, "sync is at rest", 6),
        (Greets, "do not come to rest", 3),
        (AgreesOnTooLittle, "its updates mean", 3),
        *nightly(
            (SavesWhatItSent, "sync is at rest", 4),
            (OneStateForAllPeers, "sync is at rest", 4),
            (SendsOnce, "sync is at rest", 3),
        ),
    ],
    ids=name_of,
)
def test_a_planted_bug_gives_a_short_script(kind, objection, steps):
    _, _, *script = script_of_failure(kind, objection)
    assert len(script) <= steps, script


def test_a_broken_connection_loses_what_is_on_its_way():
    a, b = Mesh(Stream, 2)
    a.do(("add", 1))
    lost = a.send(b)
    b.connect(a)
    b.receive(lost)
    assert b.replica.value() == set()
    a.sync(b)
    assert b.replica.value() == {1}


def test_methods_with_other_arguments_are_refused():
    with pytest.raises(ValueError, match=r"must be sync_send\(peer\) and sync_receive\(peer, message\)"):
        laws(type("NoPeer", (Stream,), {"sync_send": lambda self: None}))
