"""A server whose only work is its first step: the command in the option `command`."""


def init_commands(node):
    return node.options["command"]


def command(node):
    return ["sleep", "1000"]


class Client:
    def __init__(self, node):
        pass

    def ready(self):
        return True

    def echo(self, value):
        return value
