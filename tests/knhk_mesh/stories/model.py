"""What the mesh's manual promises about values and stable writes.  It uses no code of the mesh.

Each write also adds its own number to the set WRITES, in the same batch.  So a read of that set tells which writes a
node has, and the model says which values these writes allow.  What a write had seen is known only within bounds:
`has_seen` are the writes that it must have seen, and `may_have_seen` those that it can have seen.
"""

from dataclasses import dataclass, field
from math import inf
from typing import NamedTuple

WRITES = ("writes", "gset")
TAGS = ("tags", "orset")
VISITS = ("visits", "gcounter")
MOTD = ("motd", "lwwregister")
THEME = ("theme", "lwwregister")
USERS = ("users", "ormap")
OBJECTS = (TAGS, VISITS, MOTD, THEME, USERS)
CHANGES = ("add", "remove", "increment", "motd", "theme", "ada")
"""What a batch may do: add or remove the tag, count a visit, or write a register.  "ada" is a register in the map."""
TAG = "blue"
CLOCK_STEP_NS = 1000


@dataclass
class Write:
    """`earliest_ns` and `latest_ns` bound what the wall clock of its node showed during the call."""

    number: int
    changes: tuple[str, ...]
    has_seen: frozenset[int]
    earliest_ns: float = -inf
    latest_ns: float = inf
    may_have_seen: frozenset[int] | None = None
    is_refused: bool = False

    def batch(self):
        operations = [(*WRITES, "add", self.number)]
        for index, change in enumerate(self.changes):
            operations.append(_operation(change, Change(self, index).value))
        return operations


def _operation(change, value):
    if change in ("add", "remove"):
        return (*TAGS, change, TAG)
    if change == "increment":
        return (*VISITS, "increment", 1)
    if change == "ada":
        return (*USERS, "update", [change, "lwwregister", "write", value])
    return (change, "lwwregister", "write", value)


class Change(NamedTuple):
    """One operation of a batch.  It has seen those before it."""

    write: Write
    index: int

    @property
    def value(self):
        return f"{self.write.number}.{self.index}"

    def has_seen(self, other):
        if other.write is self.write:
            return other.index < self.index
        return other.write.number in self.write.has_seen

    def may_have_seen(self, other):
        if other.write is self.write:
            return other.index < self.index
        return self.write.may_have_seen is None or other.write.number in self.write.may_have_seen


class Values:
    """All writes of a story, and the values that they allow."""

    def __init__(self):
        self.writes = []

    def begin(self, changes, has_seen):
        write = Write(len(self.writes), tuple(changes), frozenset(has_seen))
        self.writes.append(write)
        return write

    def check(self, numbers, values):
        """Judge the `values`, by object, of a node that has the writes with these numbers."""
        changes = {name: [] for name in CHANGES}
        for write in (self.writes[number] for number in sorted(numbers)):
            assert not write.is_refused, f"write {write.number} was refused, and has taken effect"
            assert write.has_seen <= numbers, f"write {write.number} shows without the writes that it has to see"
            for index, name in enumerate(write.changes):
                changes[name].append(Change(write, index))
        assert values[VISITS] == len(changes["increment"]), "each increment counts once"
        _check_tag(values[TAGS], changes["add"], changes["remove"])
        _check_register("motd", values[MOTD], changes["motd"])
        _check_register("theme", values[THEME], changes["theme"])
        _check_register("ada", values[USERS].get("ada:lwwregister"), changes["ada"])


def _check_tag(shown, adds, removes):
    if all(any(remove.has_seen(add) for remove in removes) for add in adds):
        assert shown == [], "a remove takes away each add that it has seen"
    if any(not any(remove.may_have_seen(add) for remove in removes) for add in adds):
        assert shown == [TAG], "an add wins over a concurrent remove"


def _check_register(name, shown, changes):
    if not changes:
        assert shown is None
        return
    (winner,) = (change for change in changes if change.value == shown)
    # A write replaces what its node shows.  So it takes over the time of a wrong clock, but only in this register.
    latest_ns = max(change.write.latest_ns for change in changes if change == winner or winner.may_have_seen(change))
    for change in changes:
        assert not change.has_seen(winner), f"{name}: {change.value} does not replace {shown}, which it has seen"
        is_later = change.write.earliest_ns > latest_ns + CLOCK_STEP_NS
        assert not is_later, f"{name}: {shown} wins over the later write {change.value}"


class Epoch(NamedTuple):
    number: int
    voters: tuple[str, ...]

    @property
    def tolerated(self):
        """The manual's f."""
        return (len(self.voters) - 1) // 3


class Damage(NamedTuple):
    """A voter has lost its journal, or has an older copy.  That harms the epochs up to the last in which it has run."""

    epoch: int
    is_restored: bool


@dataclass
class StableWrites:
    """The stable writes that each later stable operation must see.

    The promise ends where the manual says so.  `give_up` then drops all writes so far, and `first_valid` is the number
    of the next one.  `epochs` are the last epoch in which all voters were healthy, and those since.  In the epochs
    `acquainted`, each voter has seen all others vote.
    """

    epochs: list[Epoch]
    acquainted: set[Epoch] = field(default_factory=set)
    damaged: dict[str, Damage] = field(default_factory=dict)
    returned: set[int] = field(default_factory=set)
    first_valid: float = 0

    def add(self, write):
        if write.number >= self.first_valid:
            self.returned.add(write.number)

    def give_up(self, next_number):
        self.returned.clear()
        self.first_valid = max(self.first_valid, next_number)

    def survive(self):
        """Whether the promise holds in spite of the damaged voters."""
        for epoch in self.epochs:
            damages = [self.damaged[voter] for voter in epoch.voters if voter in self.damaged]
            faulty = [damage for damage in damages if damage.epoch >= epoch.number]
            allowed = epoch.tolerated
            if epoch in self.acquainted and not any(damage.is_restored for damage in faulty):
                allowed = len(epoch.voters) - epoch.tolerated - 1  # one voter of each quorum is left
            if len(faulty) > allowed:
                return False
        return True
