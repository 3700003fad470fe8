"""The role `redis`: one server with an append-only file.  It gets no operations, so it needs no client."""


def command(node):
    disk = f"--appendonly yes --appendfsync {node.options['appendfsync']} --save ''"
    return f"redis-server --bind {node.ip} --protected-mode no {disk}"
