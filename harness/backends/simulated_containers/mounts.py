"""Reads the mounts of a service: its volumes and binds, its secrets and configs, and the files about its network."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from pathlib import Path, PurePosixPath

from harness.backends.containers.compose.definitions import RESOLVER, hostname_of, literal
from harness.backends.containers.compose.storage import Store
from harness.backends.simulated_containers.files import Mount
from harness.subjects.compose.project import Container, Spec
from harness.subjects.compose.secret_values import VALUE

DEFAULT_DIRECTORIES = {"secrets": "/run/secrets", "configs": "/"}


def volume_mounts(spec: Spec, volumes: list[tuple[Spec, Store | None]], places: Mapping[str, Path]) -> Iterator[Mount]:
    """`places` has the path of each store, by its name."""
    for entry, store in volumes:
        target, read_only = literal(entry["target"]), entry.get("read_only", False)
        if store is None:
            source = Path(literal(entry["source"])) if entry["type"] == "bind" else None
            yield Mount(target, source, read_only)
            continue
        options = entry.get("volume", {})
        gets_files = store.original is None and not options.get("nocopy")
        yield Mount(target, places[store.name], read_only, gets_files, store.original, options.get("subpath", ""))
    for entry in spec.get("tmpfs", ()):
        yield Mount(literal(entry).partition(":")[0])


def secret_mounts(spec: Spec, config: Spec, home: Path) -> Iterator[Mount]:
    """A value that is no file of the user's is written into `home`."""
    for section, directory in DEFAULT_DIRECTORIES.items():
        for number, use in enumerate(spec.get(section, ())):
            entry = config[section][use["source"]]
            if "file" in entry:
                source = Path(literal(entry["file"]))
                source.stat()  # a missing file must not be made
            else:
                source = home / f"{section}-{number}"
                source.write_text(entry[VALUE] if VALUE in entry else literal(entry.get("content", "")))
            target = PurePosixPath(directory, literal(use.get("target") or use["source"]))
            yield Mount(str(target), source, read_only=True)


def network_mounts(member: Container, ip: str, home: Path) -> Iterator[Mount]:
    """The files are written into `home`."""
    spec, hostname = member.spec, hostname_of(member)
    own_names = f"{hostname}.{spec['domainname']} {hostname}" if "domainname" in spec else hostname
    hosts = ["127.0.0.1\tlocalhost", "::1\tlocalhost ip6-localhost ip6-loopback"]
    for entry in spec.get("extra_hosts", ()):
        name, _, address = entry.partition("=" if "=" in entry else ":")
        hosts.append(f"{address}\t{name}")
    hosts.append(f"{ip}\t{own_names}")
    resolver = [f"nameserver {RESOLVER}", " ".join(["options ndots:0", *spec.get("dns_opt", ())])]
    if domains := spec.get("dns_search"):
        resolver.append(" ".join(["search", *domains]))
    for name, lines in {"hosts": hosts, "hostname": [hostname], "resolv.conf": resolver}.items():
        (home / name).write_text("".join(f"{line}\n" for line in lines))
        yield Mount(f"/etc/{name}", home / name)
