"""The same set in the client of a server that only prints."""

from knhk import Refused

HALF = "half \ud83d of a pair"
ELEMENTS, REFUSED = [], []


def command(node):
    return ["sh", "-c", r"printf 'half \355\240\275 of a pair\n'; exec sleep 1000"]


class Client:
    def __init__(self, node):
        self.way = node.options["way"]
        if self.way == "start":
            raise TypeError(HALF)

    def add(self, key, value):
        print(ascii(HALF))
        if self.way == "error" and len(REFUSED) < 2:
            REFUSED.append(value)
            raise (Refused if len(REFUSED) == 1 else OSError)(HALF)
        if self.way == "exception":
            raise NameError(HALF)
        ELEMENTS.append(value)

    def read(self, key):
        return [*ELEMENTS, HALF] if self.way == "value" else ELEMENTS
