"""Asks a subject for the commands that start its nodes, without starting one."""

from __future__ import annotations

import io
import os
import tempfile
from contextlib import redirect_stdout, suppress
from functools import lru_cache
from pathlib import Path
from typing import NamedTuple

from faults.roles import size_of
from harness.run.programs.builds import Stamp, stamp_of
from harness.subjects.adapter.adapter import Host, WrongAdapter
from harness.subjects.adapter.cluster import cluster_of
from harness.subjects.adapter.recipe import Recipe
from harness.subjects.subject import Subject

RUN_DIRECTORY = "RUN"
"""Stands in a command for the directory of the run, which has the nodes' disks."""


class StartCommand(NamedTuple):
    """One command, and the variables that the adapter adds for it."""

    words: tuple[str, ...]
    environment: dict[str, str]


def start_commands(subject: Subject, nodes: int) -> list[StartCommand]:
    """Return the commands of the first node of each role.  A class and an asyncio program have none."""
    if subject.maelstrom or subject.command:
        return [StartCommand(tuple(subject.maelstrom_command if subject.maelstrom else subject.command), {})]
    starts = []
    for node in first_nodes(subject):
        own = subject.on_node(node)
        if own.kind.has_adapter and own.kind.needs_command and not own.kind.in_python:
            with suppress(WrongAdapter, OSError):  # the run says what is wrong
                starts += _ask_adapter(own, node, nodes, stamp_of(own.adapter_file), frozenset(os.environ.items()))
    return starts


def first_nodes(subject: Subject) -> list[int]:
    return [role.nodes[0] for role in subject.layout] or [0]


@lru_cache(maxsize=16)
def _ask_adapter(subject: Subject, node: int, nodes: int, adapter: Stamp, variables: object) -> list[StartCommand]:
    """`variables` is only a part of the cache's key, because an adapter may read the environment."""
    with tempfile.TemporaryDirectory(prefix="knhk-commands-") as directory, redirect_stdout(io.StringIO()):
        roles = subject.layout
        hosts = cluster_of(size_of(roles) or nodes, (), Path(directory), None, subject.options, roles=roles)
        for host in hosts:
            host.data.mkdir(parents=True)
        hosts[node].shared.mkdir()
        recipe = Recipe(adapter.file)
        try:
            return _starts(recipe, hosts[node], directory)
        except WrongAdapter:  # the command may need what `prepare` makes, such as the ids of the nodes
            recipe.prepare(hosts)
            return _starts(recipe, hosts[node], directory)


def _starts(recipe: Recipe, host: Host, directory: str) -> list[StartCommand]:
    environment = recipe.environment(host)
    commands = [*recipe.commands(host), *recipe.init_commands(host)]
    return [
        StartCommand(tuple(word.replace(directory, RUN_DIRECTORY) for word in words), environment) for words in commands
    ]
