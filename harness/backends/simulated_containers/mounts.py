"""Reads the mounts of a service: its volumes and binds, its secrets and configs, and the files about its network.

A secret or config that comes from no `file` is a mount.  The service can write it, but not replace it, and each start
renews it.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from pathlib import Path, PurePosixPath

from harness.backends.containers.compose.definitions import hostname_of, hosts_lines, literal
from harness.backends.containers.compose.storage import Store
from harness.backends.dns.settings import RESOLVER
from harness.backends.simulated_containers.files import MODE_OF_TMP, Mount
from harness.subjects.compose.project import ComposeProject, Container, Spec
from harness.subjects.compose.secret_values import VALUE

DEFAULT_DIRECTORIES = {"secrets": "/run/secrets", "configs": "/"}
MODE_OF_SECRETS = 0o444
SHARED_MEMORY = "/dev/shm"
UNITS = {"": 1, "k": 1 << 10, "m": 1 << 20, "g": 1 << 30}


def user_files(project: ComposeProject) -> Iterator[Path]:
    """Yield the files and folders of this machine that the containers get."""
    for member in (*project.nodes, *project.jobs):
        for mount in member.spec.get("volumes", ()):
            if mount["type"] == "bind":
                yield Path(literal(mount["source"]))
    for section in ("secrets", "configs"):
        for entry in project.config.get(section, {}).values():
            if "file" in entry:
                yield Path(literal(entry["file"]))


def volume_mounts(volumes: list[tuple[Spec, Store | None]], places: Mapping[str, Path]) -> Iterator[Mount]:
    """`places` has the path of each store, by its name."""
    for entry, store in volumes:
        target, read_only = literal(entry["target"]), entry.get("read_only", False)
        if store is not None:
            options = entry.get("volume", {})
            gets_files = store.original is None and not options.get("nocopy")
            yield Mount(target, places[store.name], read_only, gets_files, store.original, options.get("subpath", ""))
        elif entry["type"] == "bind":
            yield Mount(target, Path(literal(entry["source"])), read_only)


def memory_mounts(spec: Spec) -> Iterator[Mount]:
    targets = [entry["target"] for entry in spec.get("volumes", ())]
    if "shm_size" in spec and SHARED_MEMORY not in targets:
        yield Mount(SHARED_MEMORY, size=_bytes(spec["shm_size"]))
    for entry in spec.get("volumes", ()):
        if entry["type"] == "tmpfs":
            yield _in_memory(literal(entry["target"]), entry.get("tmpfs", {}), read_only=entry.get("read_only", False))
    for entry in spec.get("tmpfs", ()):
        target, _, words = literal(entry).partition(":")
        options = {name: value for name, _, value in (word.partition("=") for word in words.split(","))}
        yield _in_memory(target, options, read_only="ro" in options)


def _in_memory(target: str, options: Spec, *, read_only: bool) -> Mount:
    return Mount(target, read_only=read_only, mode=_mode(options, MODE_OF_TMP), size=_bytes(options.get("size", 0)))


def _bytes(size: str | int) -> int:
    """Read a size such as "64m".  A share of this machine's memory must not show in a run, and is 0."""
    parts = re.fullmatch(r"(\d+)([kmg]?)", str(size).lower())
    return int(parts[1]) * UNITS[parts[2]] if parts else 0


def _mode(options: Spec, default: int) -> int:
    """Compose prints a mode as a number, or as a text with octal digits.  Raises OSError, as the mount would."""
    mode = options.get("mode", default)
    try:
        return (mode if isinstance(mode, int) else int(mode, 8)) & 0o7777
    except ValueError:
        raise OSError(f'the mode "{mode}" is no octal number') from None


def secret_mounts(spec: Spec, config: Spec, home: Path) -> Iterator[Mount]:
    """A value that is no file of the user's is written into `home`.  As under Compose, the service may change it."""
    for section, directory in DEFAULT_DIRECTORIES.items():
        for number, use in enumerate(spec.get(section, ())):
            entry = config[section][use["source"]]
            if "file" in entry:
                source = Path(literal(entry["file"]))
                source.stat()  # a missing file must not be made
            else:
                source = home / f"{section}-{number}"
                source.write_text(entry[VALUE] if VALUE in entry else literal(entry.get("content", "")))
                source.chmod(_mode(use, MODE_OF_SECRETS))
            target = PurePosixPath(directory, literal(use.get("target") or use["source"]))
            yield Mount(str(target), source, read_only="file" in entry or spec.get("read_only", False))


def network_mounts(member: Container, ip: str, home: Path) -> Iterator[Mount]:
    """The files are written into `home`."""
    spec, hostname = member.spec, hostname_of(member)
    hosts = hosts_lines(member, ip)
    resolver = [f"nameserver {RESOLVER}", " ".join(["options ndots:0", *spec.get("dns_opt", ())])]
    if domains := spec.get("dns_search"):
        resolver.append(" ".join(["search", *domains]))
    for name, lines in {"hosts": hosts, "hostname": [hostname], "resolv.conf": resolver}.items():
        (home / name).write_text("".join(f"{line}\n" for line in lines))
        yield Mount(f"/etc/{name}", home / name)
