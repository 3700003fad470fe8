"""A set that gossips its whole state and the names that it knows, and variants with one bug each."""

import json

from harness.node import Answer, Persist, Refuse, Send, SetTimer


class Node:
    def __init__(self, config, records):
        self.config = config
        self.known = {config.name, *config.peers}
        self.gone = set()
        self.elements = {element for record in records for element in json.loads(record)}

    def start(self, now):
        return [SetTimer("gossip", self.config.interval_ns)]

    def timer(self, now, name):
        frame = json.dumps([self.config.network, *map(list, (self.known, self.gone, self.elements))]).encode()
        return [*(Send(peer, frame) for peer in self.known - {self.config.name}), *self.start(now)]

    def is_ours(self, network):
        return network == self.config.network

    def receive(self, now, peer, frame):
        network, known, gone, elements = json.loads(frame)
        if self.is_ours(network):
            self.known.update(known)
            self.gone.update(gone)
            if new := list(set(elements) - self.elements):
                yield Persist(json.dumps(new).encode(), (new, None))

    def submit(self, now, request):
        if request.action == "add":
            return [Persist(json.dumps([request.value]).encode(), ([request.value], request))]
        return [Answer(request, self.elements)]

    def persisted(self, now, token):
        elements, request = token
        self.elements.update(elements)
        return [Answer(request)] if request else []

    def persist_failed(self, now, token):
        return [Refuse(token[1], "the disk fails")] if token[1] else []

    def members(self, now):
        return self.known - self.gone

    def leave(self, now):
        self.gone.add(self.config.name)
        return self.timer(now, "gossip")


class Old(Node):
    persist_failed = None


class TakesAnyNetwork(Node):
    def is_ours(self, network):
        return True

    def timer(self, now, name):
        self.known = {self.config.name, *self.config.peers}  # a name of another network has no address here
        return super().timer(now, name)
