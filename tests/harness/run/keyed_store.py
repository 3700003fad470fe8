"""A correct store in one node's memory, for registers, logs, leases and lists.  Tests override `admit`."""

import asyncio

from knhk import Refused


class KeyedStore:
    def __init__(self, node):
        self.node, self.values, self.tokens, self.requests = node, {}, 0, 0
        self.started = asyncio.get_running_loop().time()

    @property
    def now(self):
        return asyncio.get_running_loop().time() - self.started

    def admit(self, action, keys):
        pass

    def _take(self, action, *keys):
        self.requests += 1
        self.admit(action, keys)

    def read(self, key):
        self._take("read", key)
        return self.values.get(key, [] if key.startswith("log") else None)

    def write(self, key, value):
        self._take("write", key)
        self.values[key] = value

    def fenced_write(self, key, token, value):
        self._take("write", key)
        if self.values.get(key, (None, None))[1] != token:
            raise Refused("another token")

    def cas(self, key, old, new):
        self._take("cas", key)
        if self.values.get(key) != old:
            raise Refused("another value")
        self.values[key] = new

    def acquire(self, key, owner):
        self._take("acquire", key)
        if key in self.values:
            raise Refused("held")
        self.tokens += 1
        self.values[key] = owner, self.tokens
        return self.tokens

    def release(self, key, owner):
        self._take("release", key)
        if self.values.get(key, (None,))[0] != owner:
            raise Refused("not the holder")
        del self.values[key]

    def send(self, key, value):
        self._take("send", key)
        log = self.values.setdefault(key, [])
        log.append([len(log) + 1, value])
        return len(log)

    def poll(self, key, offset):
        self._take("poll", key)
        return [entry for entry in self.values.get(key, []) if entry[0] >= offset]

    def txn(self, steps):
        self._take("txn", *{key for function, key, _ in steps if function != "r"})
        done = []
        for function, key, value in steps:
            if function == "append":
                self.values.setdefault(key, []).append(value)
            done.append([function, key, list(self.values.get(key, [])) if function == "r" else value])
        return done
