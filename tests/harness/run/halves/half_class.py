"""The same set as a class, with one subclass for each way."""

from knhk.node import Answer, Refuse

HALF = "half \ud83d of a pair"


class Node:
    way = ""

    def __init__(self, config, records):
        self.elements, self.adds = [], 0

    def start(self, *_):
        if self.way == "start":
            raise ValueError(HALF)

    def receive(self, *_):
        pass

    timer = persisted = receive

    def submit(self, now, request):
        if request.action != "add":
            return [Answer(request, [*self.elements, HALF] if self.way == "value" else self.elements)]
        self.adds += 1
        if self.way == "error" and self.adds == 1:
            return [Refuse(request, HALF)]
        if self.way == "exception":
            raise ValueError(HALF)
        self.elements.append(request.value)
        return [Answer(request, None)]


value, error, exception, start = (type(way, (Node,), {"way": way}) for way in ("value", "error", "exception", "start"))
