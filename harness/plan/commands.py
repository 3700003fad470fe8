"""Decides which test commands a run has.  They lie in test templates, as Antithesis defines them.

A command's prefix says what may run beside it.  The plan keeps these rules by its clients, so a run needs no locks,
and any part of the plan keeps them, too.  The seed draws one template, and one of the mixes that it has drivers for:

    parallel    several clients, each with one parallel driver after the other
    serial      one client, with serial and parallel drivers one after the other
    singleton   one singleton driver, once

One more client runs the `anytime_` commands.  A run has one `first_` command, and one final command, because that one
may destroy what another would check.
"""

from __future__ import annotations

from collections.abc import Sequence
from random import Random
from typing import NamedTuple

import msgspec

from checkers.service.commands import ANYTIME, EVENTUALLY, FINALLY, FIRST, PARALLEL, SERIAL, SINGLETON
from harness.plan.limits import MILLISECOND, SECOND

DIRECTORY = "/opt/antithesis/test/v1"
DRIVERS = (PARALLEL, SERIAL, SINGLETON, ANYTIME)
"""A template needs a command with one of these prefixes."""
PREFIXES = (FIRST, *DRIVERS, EVENTUALLY, FINALLY)
PARALLEL_CLIENTS = 3
DRIVER_EVERY_NS = 500 * MILLISECOND
ANYTIME_EVERY_NS = SECOND
"""On average, a client starts a command at most so often."""


class Command(msgspec.Struct, frozen=True, order=True, forbid_unknown_fields=True):
    """An executable file in a node's container."""

    template: str
    name: str
    node: int

    @property
    def path(self) -> str:
        return f"{DIRECTORY}/{self.template}/{self.name}"


class Commands(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """The commands of a run that are no part of its load."""

    first: Command | None = None
    final: Command | None = None
    after_interruption: Command | None = None
    """It replaces `final` if a driver did not run to its end.  It is no `finally_` command."""


class Start(NamedTuple):
    """A client starts the command at `at_ns`, or else when its former command has ended."""

    at_ns: int
    client: str
    command: Command


def draw_template(commands: Sequence[Command], random: Random) -> list[Command]:
    """Return the commands of one template."""
    template = random.choice(sorted({command.template for command in commands}))
    return [command for command in commands if command.template == template]


def draw_ends(template: Sequence[Command], random: Random) -> Commands:
    def one_of(*prefixes: str) -> Command | None:
        commands = _with_prefix(template, *prefixes)
        return random.choice(commands) if commands else None

    return Commands(first=one_of(FIRST), final=one_of(EVENTUALLY, FINALLY), after_interruption=one_of(EVENTUALLY))


def draw_load(template: Sequence[Command], load_ns: int, random: Random, *, slowdown: float = 1.0) -> list[Start]:
    """Return the starts of drivers and of `anytime_` commands, by time."""

    def repeated(client: str, every_ns: int, *prefixes: str) -> list[Start]:
        commands = _with_prefix(template, *prefixes)
        every_ns = int(every_ns * slowdown)
        times = range(random.randrange(min(every_ns, load_ns)), load_ns, every_ns) if commands else ()
        return [Start(at_ns, client, random.choice(commands)) for at_ns in times]

    mixes = [prefix for prefix in (PARALLEL, SERIAL, SINGLETON) if _with_prefix(template, prefix)]
    mix = random.choice(mixes or [ANYTIME])
    starts = repeated("anytime", ANYTIME_EVERY_NS, ANYTIME)
    if mix == PARALLEL:
        for number in range(PARALLEL_CLIENTS):
            starts += repeated(f"driver{number}", DRIVER_EVERY_NS, PARALLEL)
    elif mix == SERIAL:
        starts += repeated("driver0", DRIVER_EVERY_NS, SERIAL, PARALLEL)
    elif mix == SINGLETON:
        starts.append(Start(0, "driver0", random.choice(_with_prefix(template, SINGLETON))))
    return sorted(starts)


def _with_prefix(commands: Sequence[Command], *prefixes: str) -> list[Command]:
    return [command for command in commands if command.name.startswith(prefixes)]
