from pathlib import Path

from notes import Notes

from knhk.node import Answer


class Node:
    def __init__(self, config, records):
        self.notes = Notes(Path("/dev"))
        self.notes.log = Path("/dev/null")

    def submit(self, now, request):
        if request.action == "read":
            yield Answer(request, set(self.notes.read(request.object)))
        else:
            self.notes.add(request.object, request.value)
            yield Answer(request, None)

    def start(self, *arguments):
        yield from ()

    receive = timer = persisted = start
