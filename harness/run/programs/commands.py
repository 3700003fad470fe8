"""Finds out which commands start a subject's nodes, without starting any.

`record` and `harness.pack` need the commands to find the subject's programs and files, and `command_advice` to explain
a failed start.  Some subject files state their command.  Others name an *adapter*, a Python file whose function
`command` builds it for each node.  This module calls that function for a dummy cluster in a temporary directory.
"""

from __future__ import annotations

import io
import os
import tempfile
from contextlib import redirect_stdout, suppress
from functools import lru_cache
from pathlib import Path
from typing import NamedTuple

from faults.roles import size_of
from harness.run.programs.builds import FileStamp, stamp_of
from harness.subjects.adapter.adapter import Host, WrongAdapter
from harness.subjects.adapter.cluster import cluster_of
from harness.subjects.adapter.recipe import Recipe
from harness.subjects.subject import Subject

RUN_DIRECTORY = "RUN"
"""The placeholder in a recorded command for the run's temporary directory, which has the nodes' data."""


class StartCommand(NamedTuple):
    """One command, and the environment variables that the adapter adds for it."""

    words: tuple[str, ...]
    environment: dict[str, str]


def start_commands(subject: Subject, nodes: int) -> list[StartCommand]:
    """Return the commands of the first node of each role, in a cluster of `nodes` nodes.

    A node that is a Python class or an asyncio program has no command.
    """
    if subject.maelstrom or subject.command:
        return [StartCommand(tuple(subject.maelstrom_command if subject.maelstrom else subject.command), {})]
    commands = []
    for node in first_node_of_each_role(subject):
        role = subject.on_node(node)  # the subject with the settings of this node's role
        if role.kind.has_adapter and role.kind.needs_command and not role.kind.in_python:
            with suppress(WrongAdapter, OSError):  # the run itself reports a broken adapter
                commands += _ask_adapter(role, node, nodes, stamp_of(role.adapter_file), frozenset(os.environ.items()))
    return commands


def first_node_of_each_role(subject: Subject) -> list[int]:
    """Return one node for each role, or [0] for a subject without roles."""
    return [role.nodes[0] for role in subject.layout] or [0]


@lru_cache(maxsize=16)
def _ask_adapter(subject: Subject, node: int, nodes: int, adapter: FileStamp, environ: object) -> list[StartCommand]:
    """Return the adapter's commands for one node.  `environ` is only a cache key, as an adapter may read it."""
    with tempfile.TemporaryDirectory(prefix="knhk-commands-") as directory, redirect_stdout(io.StringIO()):
        roles = subject.layout
        hosts = cluster_of(size_of(roles) or nodes, (), Path(directory), None, subject.options, roles=roles)
        for host in hosts:
            host.data.mkdir(parents=True)
        hosts[node].shared.mkdir()
        recipe = Recipe(adapter.file)
        try:
            return _commands_of(recipe, hosts[node], directory)
        except WrongAdapter:  # the command may need what the adapter's `prepare` makes, such as the ids of the nodes
            recipe.prepare(hosts)
            return _commands_of(recipe, hosts[node], directory)


def _commands_of(recipe: Recipe, host: Host, directory: str) -> list[StartCommand]:
    """Return a host's start and init commands, with the placeholder in place of the temporary `directory`."""
    environment = recipe.environment(host)
    commands = []
    for words in [*recipe.commands(host), *recipe.init_commands(host)]:
        portable_words = tuple(word.replace(directory, RUN_DIRECTORY) for word in words)
        commands.append(StartCommand(portable_words, environment))
    return commands
