"""The set of python3-crdt 1.0.3: a remove from an empty set breaks it."""

from py3crdt.orset import ORSet

from knhk import Replica, laws


class Set(Replica):
    def __init__(self, me):
        self.set = ORSet(me)

    def requests(self, fresh):
        return [("add", "x", fresh), ("remove", "x"), ("add", "y", fresh)]

    def do(self, request):
        action, element, *tag = request
        if action == "add":
            self.set.add(element, tag[0])
        else:
            self.set.remove(element)

    def hear(self, message):
        self.set.merge(message)

    def tell(self):
        return self.set

    def value(self):
        return [element for element in "xy" if self.set.query(element)]

    @staticmethod
    def meaning(seen):
        removes = [one for one in seen if one.request[0] == "remove"]
        adds = [one for one in seen if one.request[0] == "add"]
        left = [add for add in adds if not any(one.saw(add) and one.request[1] == add.request[1] for one in removes)]
        return sorted({add.request[1] for add in left})


test_set = laws(Set)
