"""A class may use the names of the optional methods for its own helpers.  A broken snapshot is still no helper."""

import json

import pytest

from checkers.laws import LawBroken, Mesh, Replica
from checkers.laws.parts import parts_of
from tests.checkers.laws.verdicts import assert_passes


class Tags(Replica):
    """A set that only grows.  Each tag has a number, which a restart must not use again."""

    def __init__(self, me):
        super().__init__(me)
        self.tags, self.number = {}, 0

    def requests(self, fresh):
        return [("tag", fresh)]

    def do(self, request):
        self.number += 1
        self.tags[f"{self.me}.{self.number}"] = request[1]
        self.changed()

    def changed(self):
        pass

    def tell(self):
        return dict(self.tags)

    def hear(self, message):
        self.merge(message)
        self.number = sum(name.startswith(f"{self.me}.") for name in self.tags)

    def merge(self, tags):
        self.tags |= tags.items()

    def value(self):
        return set(self.tags.values())


class WritesThrough(Tags):
    def changed(self):
        self.save()

    def save(self):
        self.disk = dict(self.tags)

    def load(self, tags):
        self.tags |= tags.items()


class NeverCallsThem(WritesThrough):
    changed = Tags.changed


class CountsWhatItSaves(WritesThrough):
    merge = WritesThrough.load

    def save(self):
        return len(self.tags)


class CountsButNeverLoads(CountsWhatItSaves):
    merge = Tags.merge


class ExportsText(Tags):
    def save(self):
        return json.dumps(self.tags)

    def merge(self, tags):
        self.load(tags)

    load = Tags.merge


class SetsItsNumberInHear(ExportsText):
    def save(self):
        return dict(self.tags)

    def tell(self):
        return self.save()


class SendsWhatIsUnsaved(Tags):
    tell = Replica.tell

    def do(self, request):
        self.unsaved = {request[1]: request[1]}
        self.tags |= self.unsaved
        return self.save()

    def save(self):
        unsaved, self.unsaved = self.unsaved, {}
        return unsaved

    def hear(self, message):
        self.load(message)

    load = Tags.merge


class CallsItsSync(Tags):
    def tell(self):
        return self.sync_send(None)

    def merge(self, tags):
        self.sync_receive(None, tags)

    def sync_send(self, peer):
        return dict(self.tags)

    def sync_receive(self, peer, tags):
        self.tags |= tags


class SyncsWithAServer(Tags):
    def sync_send(self):
        raise AssertionError

    sync_receive = sync_send


@pytest.mark.parametrize(
    "kind",
    [
        WritesThrough,
        NeverCallsThem,
        CountsWhatItSaves,
        CountsButNeverLoads,
        ExportsText,
        SetsItsNumberInHear,
        SendsWhatIsUnsaved,
    ],
)
def test_helpers_are_no_snapshot_and_the_result_says_so(kind, capsys):
    assert_passes(kind, examples=1)
    assert "not tested as a snapshot" in capsys.readouterr().out


@pytest.mark.parametrize("kind", [CallsItsSync, SyncsWithAServer])
def test_helpers_are_no_sync_protocol(kind):
    assert_passes(kind, examples=1)


class Snapshot(Tags):
    def save(self):
        return dict(self.tags), self.number

    def load(self, saved):
        self.tags, self.number = saved


class TellsAPartOfItsSnapshot(Snapshot):
    def tell(self):
        return self.save()[0]

    def hear(self, message):
        self.load((self.tags | message, self.number))


@pytest.mark.parametrize("kind", [Snapshot, TellsAPartOfItsSnapshot])
def test_a_whole_snapshot_is_used(kind):
    assert parts_of(kind).has_snapshot
    assert_passes(kind, examples=1)


class LosesItsNumber(Snapshot):
    def save(self):
        return dict(self.tags), 0


class SavesNoTags(TellsAPartOfItsSnapshot):
    tell = Tags.tell

    def save(self):
        return {}, self.number


class LoadsNothing(TellsAPartOfItsSnapshot):
    hear = Tags.hear

    def load(self, saved):
        pass


class DoesNothing(LoadsNothing):
    tell = Tags.tell

    def save(self):
        pass


class CannotLoad(Snapshot):
    def load(self, saved):
        self.tags = saved["tags"]


@pytest.mark.parametrize("kind", [LosesItsNumber, SavesNoTags, LoadsNothing, DoesNothing, CannotLoad])
def test_a_broken_snapshot_is_found(kind):
    assert parts_of(kind).has_snapshot
    (a,) = Mesh(kind, 1, meaning=lambda seen: {update.request[1] for update in seen})
    a.do(("tag", 1))
    with pytest.raises(LawBroken):
        a.restart()
        a.do(("tag", 2))
