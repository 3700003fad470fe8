"""The writes to each element of a set, and the elements that reads show."""

from __future__ import annotations

from collections.abc import Iterable

from checkers.evidence.operations import Operation
from checkers.history import Element, HistoryError, SetRead, as_set_read


class Elements:
    """The adds and removes of one set, by element.  Failed ones are kept separately."""

    def __init__(self) -> None:
        self.adds: dict[Element, list[Operation]] = {}
        self.removes: dict[Element, list[Operation]] = {}
        self.failed_adds: dict[Element, list[Operation]] = {}
        self.failed_removes: dict[Element, list[Operation]] = {}
        self.by_liars: dict[Element, int] = {}
        """What Byzantine nodes may have added in their own names, with the number of the first such event."""

    def take(self, operation: Operation) -> None:
        """Add an operation, finished or not.  Reads are ignored."""
        action, failed = operation.invoke.action, operation.complete.outcome == "fail"
        if action == "add":
            of = self.failed_adds if failed else self.adds
        elif action == "remove":
            of = self.failed_removes if failed else self.removes
        else:
            return
        of.setdefault(operation.invoke.value, []).append(operation)

    def added_before(self, element: Element, index: int) -> bool:
        """Whether an add of the element was invoked before event number `index`, with any outcome."""
        if self.by_liars.get(element, index) < index:
            return True
        return _begun(index, self.adds.get(element, ()), self.failed_adds.get(element, ()))

    def remove_asked_before(self, element: Element, index: int) -> bool:
        """Whether a remove of the element was invoked before event number `index`, with any outcome."""
        return _begun(index, self.removes.get(element, ()), self.failed_removes.get(element, ()))

    def removable_before(self, element: Element, index: int) -> bool:
        """Whether a remove of the element was invoked before event number `index`, and had not failed by then."""
        failed_later = [one for one in self.failed_removes.get(element, ()) if one.completed_at > index]
        return _begun(index, self.removes.get(element, ()), failed_later)

    def protected(self, element: Element, add: Operation) -> bool:
        """Whether no remove can have removed this add.

        A remove only affects adds that its node has seen.  So every remove that did not fail must have been
        acknowledged before the add began, or come before it in its batch.
        """
        return all(remove.comes_before(add) for remove in self.removes.get(element, ()))


def _begun(index: int, *operations: Iterable[Operation]) -> bool:
    return any(one.invoked_at < index for some in operations for one in some)


class SetState:
    """The set that one node showed last for one object.

    `follow` updates it with each read, in the order of the answers.  `members` gives for each element the time (ns)
    since which every read has shown it.  `dropped` has the same for the elements that the last read no longer showed.
    """

    __slots__ = ("dropped", "last_event", "last_invoked", "members", "op")

    def __init__(self) -> None:
        self.op: int | None = None
        self.members: dict[Element, int] = {}
        self.dropped: dict[Element, int] = {}
        self.last_invoked = -1
        self.last_event = -1

    def follow(self, operation: Operation) -> SetRead:
        """Apply an ok read.  Returns the read with `add` and `drop` relative to the node's previous read.

        Raises HistoryError if the read refers to another read than the node's previous one, or drops an element that
        was absent.
        """
        change = as_set_read(operation.complete.value)
        if change.base is None:
            shown = set(change.add)
            gone = [one for one in self.members if one not in shown]
            fresh = [one for one in change.add if one not in self.members] if self.members else change.add
            change = SetRead(base=None, add=fresh, drop=gone, twice=change.twice)
        elif change.base != self.op:
            raise HistoryError(
                f"op {operation.invoke.op} is a change against op {change.base}, not this node's last read"
            )
        unheld = [one for one in change.drop if one not in self.members]
        if unheld:
            raise HistoryError(
                f"op {operation.invoke.op} drops {unheld[0]!r}, which this node's last read did not show"
            )
        self.dropped = {one: self.members.pop(one) for one in change.drop}
        self.members.update(dict.fromkeys(change.add, operation.complete.t))
        self.op = operation.invoke.op
        self.last_invoked = operation.invoke.t
        self.last_event = operation.completed_at
        return change
