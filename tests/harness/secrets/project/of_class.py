import talk

from knhk.node import Answer, Persist, Send

talk.chatter()


class Node:
    def __init__(self, config, records):
        self.peers = config.peers
        talk.chatter()
        if records:
            raise talk.error()

    def start(self, now):
        yield Persist(" ".join(talk.secrets()).encode(), token=None)

    def submit(self, now, request):
        yield Send(self.peers[0], " ".join(talk.secrets()).encode())
        yield Answer(request, set(talk.secrets()) if request.action == "read" else None)

    def persisted(self, now, token):
        yield from ()

    timer = persisted

    def receive(self, now, peer, frame):
        yield from ()
