import os
import sys
from pathlib import Path

import talk

talk.chatter()


def environment(node):
    outer = {name: os.environ[name] for name in talk.PASSED_ON if name in os.environ}
    return {**outer, "SHOP_OF_OPTIONS": node.options["password"]}


def command(node):
    talk.chatter()
    return [sys.executable, "-S", str(Path(__file__).with_name("server.py")), *talk.secrets()]


class Client:
    def __init__(self, node):
        talk.chatter()

    def add(self, key, value):
        if value % 2:
            raise talk.error()

    def read(self, key):
        return set(talk.secrets())
