"""A grow-only set whose members sign their own adds, and send all that they know to each peer."""

import json
from hashlib import blake2b

from knhk.node import Answer, Send, SetTimer


def seal(signer, add, salt=""):
    text = json.dumps([signer, add.get("key"), add.get("value"), salt])
    return f"{salt}/{blake2b(text.encode(), digest_size=8).hexdigest()}"


class Members:
    def __init__(self, config, records):
        self.config, self.adds = config, {}

    def signed(self, add):
        return {**add, "sig": seal(self.config.name, add)}

    def sign(self, part):
        return self.signed(part) if "sig" in part else part

    def new_add(self, key, value):
        return self.signed({"key": key, "value": value, "author": self.config.name})

    def is_genuine(self, add):
        return add["sig"] == seal(add["author"], add, add["sig"].partition("/")[0])

    def start(self, now):
        yield SetTimer("gossip", 100_000_000)

    def timer(self, now, name):
        for peer in self.config.peers:
            yield Send(peer, json.dumps({"type": "adds", "adds": list(self.adds.values())}).encode())
        yield from self.start(now)

    def receive(self, now, peer, frame):
        for add in json.loads(frame)["adds"]:
            if self.is_genuine(add):
                self.adds.setdefault((add["key"], add["value"]), add)
        return []

    def persisted(self, now, token):
        return []

    def submit(self, now, request):
        if request.action == "read":
            yield Answer(request, {value for key, value in self.adds if key == request.object})
        else:
            self.adds[request.object, request.value] = self.new_add(request.object, request.value)
            yield Answer(request)


class TrustsNames(Members):
    """Broken: any member's key will do for an add in any name."""

    def is_genuine(self, add):
        return any(add["sig"] == seal(signer, add) for signer in (self.config.name, *self.config.peers))


class TrustsMembers(Members):
    """Broken: clients sign their adds, too, and no node checks that."""

    def new_add(self, key, value):
        add = super().new_add(key, value)
        return {**add, "by_client": seal("clients", add)}


class Salted(Members):
    """Correct, but no two signatures are equal, as with ECDSA."""

    def signed(self, add):
        return {**add, "sig": seal(self.config.name, add, str(self.config.random.getrandbits(32)))}


class OtherKey(Members):
    """The hook is wrong.  Each node serves alone, so only their convergence can show that."""

    def sign(self, part):
        return {**part, "sig": seal("another key", part)} if "sig" in part else part
