"""The set of crdt-merge 0.11.0: an element that was removed comes back.  Needs `pip install crdt-merge==0.11.0`."""

from crdt_merge.core import ORSet

from knhk import Replica, laws


class Set(Replica):
    def __init__(self, me):
        self.set = ORSet()

    def requests(self, fresh):
        return [("add", "x"), ("remove", "x")]

    def do(self, request):
        action, element = request
        getattr(self.set, action)(element)

    def hear(self, message):
        self.set = self.set.merge(ORSet.from_dict(message))

    def tell(self):
        return self.set.to_dict()

    def value(self):
        return self.set.value


test_set = laws(Set)
