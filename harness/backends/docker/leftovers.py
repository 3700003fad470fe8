"""Finds and removes what killed harnesses have left in the Docker engine.

Everything that a run makes there has the label OWNER, which names its harness.  If that harness is no longer alive, the
object is a leftover.  Objects without the label are never touched.

A harness in another PID namespace, or on another machine that uses this engine, may still be alive.  Its objects are
removed only by `clean --all`.  A runner container is such a namespace, but the engine knows whether it is alive.  So
what is made there also has the label RUNNER.
"""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from itertools import chain
from typing import Any, NamedTuple

from docker.errors import APIError, NotFound

from harness.backends.docker.engine import connect, engine_errors, is_gone, reason
from harness.backends.kind import Cleaned
from harness.backends.local.leftovers import is_leftover
from harness.backends.local.processes import owner_mark, owner_of
from harness.support.errors import HostError
from harness.support.runner_directories import RUNNER_VARIABLE

OWNER = "knhk.owner"
RUN = "knhk.run"
RUNNER = "knhk.runner"
REMOVALS_AT_ONCE = 6
AGAIN_FOR_S = 5.0
"""A network stays in use while another `clean` removes its containers.  So removal is tried again for this long."""


class _Labelled(NamedTuple):
    what: str
    mark: str
    """The value of the label."""
    remove: Callable[[], object]


def runner_name() -> str | None:
    """Return the name of the runner container if this process runs in it."""
    return os.environ.get(RUNNER_VARIABLE) or None


def own_labels() -> dict[str, str]:
    """Return the labels that name this harness as the maker of an object."""
    labels = {OWNER: owner_mark()}
    if name := runner_name():
        labels[RUNNER] = name
    return labels


def remove_owned(client: Any, label: str, wanted: Callable[[str], bool]) -> Cleaned:
    """Remove the Docker containers, networks and volumes with `label`, if `wanted` accepts the value of the label.

    An object that cannot be removed does not stop the removal of others.  Raises the engine's errors if it does not
    answer.
    """
    done = Cleaned([], [], [], [])
    with ThreadPoolExecutor(REMOVALS_AT_ONCE) as threads:
        for group in _labelled(client, label):
            removals = [(what, threads.submit(remove)) for what, mark, remove in group if wanted(mark)]
            for what, removal in removals:
                _remove(what, removal.result, done)
    return done


def _labelled(client: Any, label: str) -> Iterator[list[_Labelled]]:
    """Yield the containers with `label`, and then the networks and volumes.

    A network or volume cannot be removed while a container uses it.
    """
    filters = {"label": label}
    containers, others = [], []
    for container in client.containers.list(all=True, filters=filters, ignore_removed=True):
        remove = partial(container.remove, force=True, v=True)
        containers.append(_Labelled(f"container {container.name}", container.labels.get(label, ""), remove))
    yield containers
    for network in client.networks.list(filters=filters):
        mark = (network.attrs.get("Labels") or {}).get(label, "")
        others.append(_Labelled(f"network {network.name}", mark, network.remove))
    for volume in client.volumes.list(filters=filters):
        mark = (volume.attrs.get("Labels") or {}).get(label, "")
        others.append(_Labelled(f"volume {volume.name}", mark, partial(volume.remove, force=True)))
    yield others


def _remove(what: str, remove: Callable[[], object], done: Cleaned) -> None:
    try:
        remove()
    except APIError as error:
        if not is_gone(error):  # else another `clean` has removed it
            done.stays.append(f"{what}: {reason(error)}")
    else:
        done.removed.append(what)


def remove_leftovers(*, everything: bool = False) -> Cleaned:
    """Remove what harnesses that are no longer alive have left in the Docker engine.

    With `everything`, also remove what was made on another machine, in another PID namespace or before the last boot.
    If the engine does not answer, `unseen` in the result says so.
    """
    try:
        client = connect()
        with engine_errors("docker"):
            try:
                of_runners = remove_owned(client, RUNNER, lambda name: not _is_running(client, name))
                elsewhere = [] if everything else _elsewhere(client)
                done = _remove_patiently(client, lambda mark: bool(mark) and is_leftover(mark, everything=everything))
            finally:
                client.close()
    except HostError as error:
        return Cleaned([], [], [], [str(error)])
    done.removed.extend(of_runners.removed)
    done.stays.extend(of_runners.stays)
    done.elsewhere.extend(elsewhere)
    return done


def _is_running(client: Any, container: str) -> bool:
    try:
        return bool(client.api.inspect_container(container)["State"]["Running"])
    except NotFound:
        return False


def _remove_patiently(client: Any, wanted: Callable[[str], bool]) -> Cleaned:
    done = remove_owned(client, OWNER, wanted)
    until = time.monotonic() + AGAIN_FOR_S
    while done.stays and time.monotonic() < until:
        time.sleep(0.2)
        again = remove_owned(client, OWNER, wanted)
        done = done._replace(removed=done.removed + again.removed, stays=again.stays)
    return done


def _elsewhere(client: Any) -> list[str]:
    unseen = [what for what, mark, _ in chain(*_labelled(client, OWNER)) if mark and owner_of(mark) == "elsewhere"]
    of_runners = {what for what, _, _ in chain(*_labelled(client, RUNNER))} if unseen else set()
    return [what for what in unseen if what not in of_runners]
