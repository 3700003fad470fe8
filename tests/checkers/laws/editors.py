"""A small correct text with words, ranges, marks and undo.  Its tests plant their bugs by overriding one method."""

from tests.checkers.laws.logs import Logged, after


def letter(number):
    return chr(0x100 + number)


class Words(Logged):
    """An RGA.  A change is ("insert", letters by their positions), or ("hide" or "show", positions)."""

    def requests(self, fresh):
        length = len(self.shown())
        if fresh >= 40:
            return []
        words = (letter(2 * fresh), letter(2 * fresh) + letter(2 * fresh + 1))
        inserts = [("insert", place, word) for place in range(length + 1) for word in words if length < 6]
        return inserts + [("delete", *span) for span in spans(length)]

    def change(self, request, name):
        action, place, argument = request
        positions = [position for position, _ in self.shown()]
        if action == "delete":
            return "hide", positions[place : place + argument]
        return "insert", self.word(positions[place - 1] if place else (), argument, name)

    def word(self, position, items, name):
        return {after(position, name, offset): item for offset, item in enumerate(items)}

    def shown(self):
        letters, hidden = {}, set()
        for entry in self.entries():
            action, argument, *_ = entry.change
            if action == "insert":
                letters |= argument
            elif action == "hide":
                hidden |= set(argument)
            elif action == "show":
                hidden -= set(argument)
        return sorted((position, item) for position, item in letters.items() if position not in hidden)

    def value(self):
        return "".join(item for _, item in self.shown())


def spans(length):
    return [(place, count) for place in range(length) for count in (1, 2, 3) if place + count <= length]


class Marked(Words):
    """A mark covers all positions from its first letter to its last one, and the later mark wins."""

    def requests(self, fresh):
        some = spans(len(self.shown())) if fresh < 40 else []
        marks = [("mark", *span, "colour", colour) for span in some for colour in ("red", "blue")]
        return super().requests(fresh) + marks + [("unmark", *span, "colour") for span in some]

    def change(self, request, name):
        if request[0] not in ("mark", "unmark"):
            return super().change(request, name)
        _, place, count, _, *colour = request
        positions = [position for position, _ in self.shown()]
        return "mark", positions[place], positions[place + count - 1], colour[0] if colour else None

    def marks(self):
        return [entry for entry in self.entries() if entry.change[0] == "mark"]

    def colour(self, position, marks):
        covering = [mark.change[3] for mark in marks if mark.change[1] <= position <= mark.change[2]]
        return covering[-1] if covering else None

    def value(self):
        marks = self.marks()
        return [{"insert": item, "attributes": {"colour": self.colour(at, marks)}} for at, item in self.shown()]


class Undoing(Words):
    """Its stacks have the change that reverses each step.  They are lost at a restart."""

    def __init__(self, me):
        super().__init__(me)
        self.stacks = {"undo": [], "redo": []}

    def requests(self, fresh):
        return super().requests(fresh) + [(action,) for action in self.stacks if fresh < 40]

    def change(self, request, name):
        if request[0] in self.stacks:
            if not self.stacks[request[0]]:
                return "nothing", []
            change = self.step_back(self.stacks[request[0]])
        else:
            change = super().change(request, name)
            self.stacks["redo"].clear()
        self.stacks["redo" if request[0] == "undo" else "undo"].append(self.reverse(change))
        return change

    def step_back(self, stack):
        return stack.pop()

    def reverse(self, change):
        return "show" if change[0] == "hide" else "hide", list(change[1])
