"""Finds the files that a container has written outside of its node's disk.  A restart of the node loses them.

Such files lie in the container's writable layer, or in a volume that its image declares.  Both are directories of this
machine, so they are read directly.  The engine's own `diff` would compare the whole image, and leaves out volumes.
The runner container lacks these directories.  There, a container of its own runs this module to read them.

Cannot see: empty files, the layer of a storage driver without overlayfs, and data that lies among NO_DATA.
"""

from __future__ import annotations

import json
import re
import sys
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any

from harness.backends.outside_disk import NO_DATA, Written, files_with_data, written_since
from harness.support.errors import HostError

if TYPE_CHECKING:
    from harness.backends.docker.workshop import Workshop

IDLE_NS = 500_000_000
"""A disk is idle if its node went on writing other files for so long."""
_LAYER = re.compile(r"^(?:\S+ ){4}/ .* - overlay .*\bupperdir=([^,\s]+)", re.MULTILINE)


def writable_places(container: Any, pid: int) -> dict[str, Path]:
    """Return the directories of this machine that end with a running container, by their path in the container.

    Not each engine names the writable layer.  The mounts of the container's process `pid` show it, if that is not 0.
    """
    mounts = container.attrs.get("Mounts") or ()
    places = {mount["Destination"]: Path(mount["Source"]) for mount in mounts if mount["Type"] == "volume"}
    driver = container.attrs.get("GraphDriver") or {}
    if named := (driver.get("Data") or {}).get("UpperDir"):
        places["/"] = Path(named)
        return places
    with suppress(OSError):  # the container has ended at once
        if layer := _LAYER.search(Path(f"/proc/{pid}/mountinfo").read_text(errors="replace")):
            places["/"] = Path(layer[1])
    return places


def written_in_engine(workshop: Workshop, since_ns: int, containers: Sequence[Mapping[str, Path]]) -> Written:
    """Return what was written in the `writable_places` of some containers.  Raises HostError."""
    from harness.backends.containers.tools import run_on_files  # these are slow, and this module's program needs none
    from harness.backends.docker.engine import engine_errors
    from harness.backends.docker.leftovers import runner_name

    if runner_name() is None:
        return _written_in_all(since_ns, containers)
    directories = [directory for places in containers for directory in places.values()]
    command = [sys.executable, "-P", "-m", __name__, str(since_ns), json.dumps(containers, default=str)]
    with engine_errors("the search for lost files"):
        search = run_on_files(workshop.client, command, directories, labels=workshop.labels, read_only=True)
    if search.code:
        raise HostError(f"the search for lost files has ended with {search.code}: {search.output[-200:]!r}")
    return dict(json.loads(search.output))


def _written_in_all(since_ns: int, containers: Sequence[Mapping[str, Path]]) -> Written:
    return {path: at for places in containers for path, at in written_since(since_ns, places).items()}


def loss(outside: Written, on_disk: Written) -> dict[str, Any] | None:
    """Return the data of the event "files-lost" for one life of a node, or None if it has lost nothing of value."""
    latest_first = sorted(outside, key=outside.__getitem__, reverse=True)
    if not (files := files_with_data(latest_first)):
        return None
    last_write = next(outside[path] for path in latest_first if not NO_DATA.search(path))
    return {**files, "disk_idle": last_write - max(on_disk.values(), default=0) > IDLE_NS}


if __name__ == "__main__":
    given = [{place: Path(directory) for place, directory in places.items()} for places in json.loads(sys.argv[2])]
    json.dump(_written_in_all(int(sys.argv[1]), given), sys.stdout)
