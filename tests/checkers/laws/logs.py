"""The base of small types whose value is a function of a log.  All of them converge, so only a meaning can object."""

from typing import Any, NamedTuple

from knhk import Replica


class Entry(NamedTuple):
    name: tuple[int, int]
    """Its Lamport time and its writer."""
    seen: frozenset
    change: Any


class Logged(Replica):
    """`change` turns a request into an entry that does not depend on places.  `entries` are in the order of time."""

    order = "causal"

    def __init__(self, me):
        super().__init__(me)
        self.log = {}

    def do(self, request):
        name = (max(self.log, default=(0,))[0] + 1, self.me)
        self.log[name] = Entry(name, frozenset(self.log), self.change(request, name))
        return {name: self.log[name]}

    def change(self, request, name):
        return request

    def hear(self, message):
        self.log |= message

    def tell(self):
        return dict(self.log)

    def entries(self):
        return [self.log[name] for name in sorted(self.log)]


def after(position, name, offset=0):
    """A new position of RGA, directly after this one.  Positions sort in the order of the list; () is its start."""
    return (*position, (-name[0], name[1], offset))
