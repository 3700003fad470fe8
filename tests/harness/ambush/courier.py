"""A set without a leader: each node sends its adds to each peer again and again, until that peer confirms them."""

import json

from knhk.node import Answer, Persist, Send, SetTimer

RETRY_NS = 300_000_000


class Courier:
    confirms_early = False

    def __init__(self, config, records):
        self.peers, self.sets, self.unconfirmed = config.peers, {}, []
        for record in records:
            self.apply(*json.loads(record))

    def apply(self, name, element, is_own):
        self.sets.setdefault(name, set()).add(element)
        if is_own:
            self.unconfirmed += [(peer, name, element) for peer in self.peers]

    def start(self, now):
        yield SetTimer("retry", RETRY_NS)

    def timer(self, now, name):
        for peer, *add in self.unconfirmed:
            yield Send(peer, json.dumps(["add", *add]).encode())
        yield SetTimer("retry", RETRY_NS)

    def submit(self, now, request):
        if request.action == "add":
            yield self.store(request.object, request.value, request)
        else:
            yield Answer(request, self.sets if request.action == "digest" else self.sets.get(request.object, set()))

    def store(self, name, element, origin):
        record = [name, element, not isinstance(origin, str)]
        return Persist(json.dumps(record).encode(), token=(record, origin))

    def receive(self, now, peer, frame):
        kind, name, element = json.loads(frame)
        if kind == "confirm":
            self.unconfirmed = [add for add in self.unconfirmed if add != (peer, name, element)]
            return
        yield self.store(name, element, peer)
        if self.confirms_early:
            yield Send(peer, json.dumps(["confirm", name, element]).encode())

    def persisted(self, now, token):
        (name, element, is_own), origin = token
        self.apply(name, element, is_own)
        if is_own:
            yield Answer(origin)
        elif not self.confirms_early:
            yield Send(origin, json.dumps(["confirm", name, element]).encode())


class HastyCourier(Courier):
    """It loses an add if its power fails between the confirmation and the sync."""

    confirms_early = True


class IdleCourier(Courier):
    """After a restart, it sends nothing until its next add.  So any later write to it hides the bug."""

    def __init__(self, config, records):
        super().__init__(config, records)
        self.is_idle = bool(records)

    def timer(self, now, name):
        effects = list(super().timer(now, name))
        return effects[-1:] if self.is_idle else effects

    def submit(self, now, request):
        self.is_idle &= request.action != "add"
        return super().submit(now, request)
