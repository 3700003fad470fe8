"""The counter of crdts 0.0.4: of two increments at the same time, one is lost.  The package documents this limit."""

from crdts import PNCounter, ScalarClock

from knhk import Replica, laws


class Counter(Replica):
    def __init__(self, me):
        self.counter = PNCounter(clock=ScalarClock(uuid=b"one clock for all"))

    def requests(self, fresh):
        return ["increase", "decrease"]

    def do(self, request):
        return getattr(self.counter, request)()

    def hear(self, message):
        self.counter.update(message)

    def value(self):
        return self.counter.read()

    @staticmethod
    def meaning(seen):
        return sum(1 if one.request == "increase" else -1 for one in seen)


test_counter = laws(Counter)
