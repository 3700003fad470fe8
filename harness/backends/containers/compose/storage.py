"""Decides what stands behind each mount of a project, so that no service can reach the user's data.

    a volume            becomes an empty volume of this run, even if it is external or has a driver
    a writable bind     becomes a volume with a copy of the directory, or a bind of a copy of the file
    a read-only bind    stays, unless a service may write the same path: then both get the copy

Mounts with one source get one *store*.  A store is a part of a node's disk if no other node mounts it.  Jobs do not
count here, because they have ended before the first fault.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

from harness.backends.containers.compose import binds
from harness.backends.containers.compose.definitions import escaped, literal
from harness.backends.containers.machines import ContainerMachines
from harness.backends.real.configuration import DATA
from harness.subjects.compose.project import Container, Spec


@dataclass
class Store:
    name: str
    """The name of its file or directory in the run."""
    original: Path | None
    """The user's path of which it is a copy."""
    users: set[int] = field(default_factory=set)
    """The numbers of the containers that mount it."""
    source: str = ""
    """After `make`: the name of the volume in the engine, or the path of the file."""

    @property
    def is_file(self) -> bool:
        return self.original is not None and self.original.is_file()


class Storage:
    """`containers` has the nodes first, and then the jobs.  `images` has the configuration of each one's image."""

    def __init__(self, containers: Sequence[Container], images: Sequence[Spec], *, nodes: int) -> None:
        self._nodes = nodes
        self._written = binds.written_binds(containers)
        self._stores: dict[str, Store] = {}
        self._mounts: list[list[tuple[Spec, Store | None]]] = []
        for number, (container, image) in enumerate(zip(containers, images, strict=True)):
            mounts = _all_mounts(container.spec, image)
            self._mounts.append([(mount, self._store_for(number, mount)) for mount in mounts])

    @property
    def stores(self) -> list[Store]:
        return list(self._stores.values())

    def _store_for(self, number: int, mount: Spec) -> Store | None:
        original = None
        if mount["type"] == "bind":
            original = Path(literal(mount["source"]))
            if original.exists() and original not in self._written:  # the engine would make a missing directory
                return None
        elif mount["type"] != "volume":
            return None
        key = mount.get("source") or f"{number}:{mount['target']}"
        if key not in self._stores:
            word = re.sub(r"[^\w.-]", "_", Path(key).name, flags=re.ASCII)[:60]
            self._stores[key] = Store(f"{word}-{len(self._stores)}", original)
        self._stores[key].users.add(number)
        return self._stores[key]

    def owner(self, store: Store) -> int | None:
        """Return the node to whose disk the store belongs."""
        nodes = [number for number in store.users if number < self._nodes]
        return nodes[0] if len(nodes) == 1 and not store.is_file else None

    def make(self, store: Store, machines: ContainerMachines) -> None:
        """This method blocks.  Raises HostError and OSError."""
        owner = self.owner(store)
        parent = machines.directory / "shared" if owner is None else machines.home(owner) / DATA
        seed = partial(binds.copy, store.original) if store.original and store.original.exists() else None
        if seed and store.is_file:
            seed(parent / store.name)
            store.source = str(parent / store.name)
        else:
            store.source = machines.add_volume(parent / store.name, of=owner, seed=seed)

    def mounts(self, number: int) -> list[Spec]:
        """Return the key `volumes` for a container."""
        return [mount if store is None else _redirected(mount, store) for mount, store in self._mounts[number]]

    def mounts_of_steps(self, number: int) -> list[Spec]:
        """Return the same for its steps of `pre_start`.  A new volume gets the files of only the service's image."""
        mounts = [dict(mount) for mount in self.mounts(number) if mount["type"] != "tmpfs"]
        for mount in mounts:
            if mount["type"] == "volume":
                mount["volume"] = mount["volume"] | {"nocopy": True}
        return mounts

    def mounts_with_stores(self, number: int) -> list[tuple[Spec, Store | None]]:
        return self._mounts[number]

    def volumes(self) -> Mapping[str, Spec]:
        """Return the key `volumes` for the project.  Compose leaves an external volume as it is."""
        return {store.source: {"external": True} for store in self.stores if not store.is_file}


def _all_mounts(spec: Spec, image: Spec) -> list[Spec]:
    """Return the service's mounts, with the volumes that only its image declares."""
    mounts = list(spec.get("volumes", ()))
    taken = {Path(mount["target"]) for mount in mounts}
    taken.update(Path(entry.partition(":")[0]) for entry in spec.get("tmpfs", ()))
    declared = [target for target in sorted(image.get("Volumes") or ()) if Path(target) not in taken]
    return mounts + [{"type": "volume", "target": escaped(target)} for target in declared]


def _redirected(mount: Spec, store: Store) -> Spec:
    if store.is_file:
        return mount | {"source": escaped(store.source)}
    options = mount.get("volume", {}) if store.original is None else {"nocopy": True}  # a bind hides the image's files
    read_only = mount.get("read_only", False)
    return {
        "type": "volume",
        "source": store.source,
        "target": mount["target"],
        "read_only": read_only,
        "volume": options,
    }
