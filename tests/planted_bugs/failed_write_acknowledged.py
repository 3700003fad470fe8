"""A node that takes a failed journal write for a durable one."""

SHOWS = "campaign disk-errors.toml"


def plant():
    from knhk_mesh.node import Node

    Node.persist_failed = Node.persisted
