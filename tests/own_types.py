"""The reference mesh's data types as the laws see them: each replica has a state and a clock.

As on a node, only `prepare` and `apply` change the state, and each operation is applied once.  But an operation may
come before its past here, which a node's log would prevent.
"""

from hashlib import blake2b
from typing import Any

from checkers import types
from checkers.laws import Replica
from knhk_mesh.crdt import TYPES, Stamp

REQUESTS: dict[str, list[tuple[str, Any]]] = {
    "ewflag": [("enable", None), ("disable", None)],
    "gcounter": [("increment", 1), ("increment", 2)],
    "gset": [("add", 1), ("add", "a")],
    "lwwregister": [("write", 1), ("write", "a")],
    "mvregister": [("write", 1), ("write", "a")],
    "ormap": [
        ("update", ["k", "orset", "add", "a"]),
        ("update", ["k", "orset", "remove", "a"]),
        ("remove", "k"),
        ("update", ["k", "ormap", "update", ["k", "pncounter", "increment", 1]]),
        ("update", ["k", "ormap", "remove", "k"]),
        ("update", ["k", "mvregister", "write", 1]),
    ],
    "orset": [("add", "a"), ("remove", "a"), ("add", 1)],
    "pncounter": [("increment", 1), ("decrement", 2)],
    "rwset": [("add", "a"), ("remove", "a"), ("add", 1)],
    "twopset": [("add", "a"), ("remove", "a"), ("add", 1)],
}
"""What clients ask: so few different values that their requests meet."""


def replica_of(name: str) -> type[Replica]:
    """The class that the laws test for the type of this name."""
    checked, kind = types.TYPES[name], TYPES[name]

    class Own(Replica):
        def __init__(self, me):
            super().__init__(me)
            self.state, self.clock, self.operations = kind(), 0, {}

        def requests(self, fresh):
            return REQUESTS[name]

        def do(self, request):
            action, value = request
            self.clock += 1
            author = bytes([self.me])
            stamp = Stamp(self.clock, author, (blake2b(author + b"%d" % self.clock, digest_size=32).digest(), 0))
            message = {stamp: (action, self.state.prepare(action, value))}
            self.hear(message)
            return message

        def hear(self, message):
            for stamp, (action, value) in message.items():
                if stamp not in self.operations:
                    self.operations[stamp] = action, value
                    self.state.apply(action, value, stamp)
                    self.clock = max(self.clock, stamp.clock)

        def tell(self):
            return dict(self.operations)

        def value(self):
            value = self.state.value()
            return set(value) if checked.shows == "elements" else value

        meaning = staticmethod(checked.meaning)

    Own.__name__ = kind.__name__
    return Own
