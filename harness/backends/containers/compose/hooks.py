"""The rules for what surrounds the start and the stop of a service's container.  They read no clock.

    pre_start    Its steps run before a new container's first start, so also after a wipe.  Each is a container of its
                 own, with the service's network and volumes.  `ComposeProject.steps_of` has them
    post_start   Its commands run in the container after each start by the harness, but not after one by its policy
    pre_stop     Its commands run in the container before the stop signal

Each list runs in its order, until a failure.  In the project's start, a failure fails the run, as it fails `docker
compose up`.  Later, a fault may be its cause.  A step is then tried again, and a command's failure is only logged.

As in Compose 5.5, a step without `user` or `working_dir` has those of its image.
"""

from __future__ import annotations

import signal
from typing import NamedTuple

from checkers.words import clip
from harness.backends.containers.compose.definitions import literal
from harness.backends.containers.compose.health_check import seconds_of
from harness.backends.supervision import start_order
from harness.subjects.compose.project import Spec

PRE_START, POST_START, PRE_STOP = start_order.PRE_START, start_order.POST_START, "pre_stop"
POST_START_S_MAX = 600.0
PRE_STOP_S_MAX = 20.0
"""For all commands of a service together."""
GRACE_S, GRACE_S_MAX = 10.0, 30.0
"""A program that ignores its stop signal holds the fault up for so long."""
SIGRTMIN, SIGRTMAX = 34, 64
"""As Docker counts them."""


class Hook(NamedTuple):
    """A command in a running container.  What it leaves empty is that of the container."""

    name: str
    """Such as "post_start[0]"."""
    command: list[str]
    user: str
    directory: str
    environment: dict[str, str]
    privileged: bool


def hooks_of(spec: Spec, key: str) -> list[Hook]:
    return [
        Hook(
            name=f"{key}[{index}]",
            command=[literal(word) for word in entry["command"]],
            user=entry.get("user", ""),
            directory=literal(entry.get("working_dir", "")),
            environment=_variables(entry),
            privileged=key == POST_START and entry.get("privileged", False),
        )
        for index, entry in enumerate(spec.get(key, ()))
        if entry.get("command")
    ]


def _variables(entry: Spec) -> dict[str, str]:
    return {name: literal(value) for name, value in entry.get("environment", {}).items() if value is not None}


def failure_of(name: str, code: int | None, output: str) -> str:
    """Return one line about a step or a command that has failed."""
    how = "did not come to its end" if code is None else f"ended with exit {code}"
    return f"{name} {how}: {clip(' '.join(output.split()), 300) or 'it said nothing'}"


def stop_signal(spec: Spec, image: Spec) -> int:
    """`image` is the configuration of the service's image."""
    name = str(spec.get("stop_signal") or image.get("StopSignal") or "TERM").upper().removeprefix("SIG")
    if name.isdecimal():
        return int(name)
    for number in range(SIGRTMIN, SIGRTMAX + 1):
        if name in (f"RTMIN+{number - SIGRTMIN}", f"RTMAX-{SIGRTMAX - number}"):
            return number
    return getattr(signal, f"SIG{name}", signal.SIGTERM)


def grace_s(spec: Spec) -> float:
    """Return how long the service has between its stop signal and its kill."""
    if "stop_grace_period" not in spec:
        return GRACE_S
    return min(seconds_of(spec["stop_grace_period"]), GRACE_S_MAX)
