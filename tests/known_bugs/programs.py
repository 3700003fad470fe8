"""Fetches or builds one version of a server, as FOLDER/NAME-VERSION/NAME.  This needs no root."""

from __future__ import annotations

import shutil
from pathlib import Path
from tempfile import TemporaryDirectory

from docs.examples.fetch import Unavailable, call, own_lists

from .bugs import HERE

FROM_DEBIAN = "3.4.23"
"""The etcd of Debian 12.  Go cannot fetch etcd 3.4 by its version, so other such versions come from conda-forge."""
BOLT_STORE = "github.com/hashicorp/raft-boltdb/v2 v2.3.0"


def provide(name: str, version: str, folder: Path) -> Path:
    """Return the directory of the program.  Raises Unavailable or SubprocessError."""
    program = folder.resolve() / f"{name}-{version}" / name
    if not program.exists():
        print(f"fetching {name} {version}", flush=True)
        program.parent.mkdir(parents=True, exist_ok=True)
        INSTALLERS[name](version, program)
    return program.parent


def _etcd(version: str, program: Path) -> None:
    if version == FROM_DEBIAN:
        _etcd_from_debian(version, program)
    elif version.startswith("3.4."):
        _from_conda_forge(version, program)
    else:
        _build(HERE / "etcd/main.go", [f"go.etcd.io/etcd/server/v3 v{version}"], program)


def _etcd_from_debian(version: str, program: Path) -> None:
    with TemporaryDirectory() as folder:
        call("apt-get", *own_lists(), "download", "etcd-server", cwd=folder)
        archive = next(Path(folder).glob(f"etcd-server_{version}-*.deb"), None)
        if archive is None:
            raise Unavailable(f"this distribution does not have etcd {version}; put that program at {program}")
        call("dpkg", "-x", archive, folder)
        shutil.move(Path(folder, "usr/bin/etcd"), program)


def _etcd_embedded(version: str, program: Path) -> None:
    """Its adapter starts it as `etcd`.  It has a folder of its own, because it takes none of etcd's flags."""
    link = program.with_name("etcd")
    link.unlink(missing_ok=True)  # a failed build leaves the link behind
    link.symlink_to(program.name)
    _build(HERE / "etcd-watch/main.go", [f"go.etcd.io/etcd/server/v3 v{version}"], program)


def _nats_server(version: str, program: Path) -> None:
    call("go", "install", f"github.com/nats-io/nats-server/v2@v{version}", GOBIN=str(program.parent), CGO_ENABLED="0")


def _raft_store(version: str, program: Path) -> None:
    """The version is that of the library."""
    _build(HERE / "raft-store/main.go", [f"github.com/hashicorp/raft v{version}", BOLT_STORE], program)


def _raft_kv(version: str, program: Path) -> None:
    """The version is that of the library."""
    _build(HERE / "raft-kv/main.go", [f"github.com/hashicorp/raft v{version}", BOLT_STORE], program)


def _from_conda_forge(version: str, program: Path) -> None:
    """The package must have the name of the program."""
    prefix, package = program.parent / "conda", f"{program.name}={version}"
    call("micromamba", "create", "--quiet", "--yes", "--prefix", prefix, "-c", "conda-forge", package)
    program.symlink_to(f"conda/bin/{program.name}")


def _build(source: Path, modules: list[str], program: Path) -> None:
    with TemporaryDirectory() as folder:
        shutil.copy(source, folder)
        lines = [f"module {program.name}", "go 1.22", *(f"require {module}" for module in modules)]
        Path(folder, "go.mod").write_text("\n".join(lines) + "\n")
        call("go", "build", "-mod=mod", "-o", program, cwd=folder, CGO_ENABLED="0")


INSTALLERS = {
    "etcd": _etcd,
    "etcd-embedded": _etcd_embedded,
    "nats-server": _nats_server,
    "raft-kv": _raft_kv,
    "raft-store": _raft_store,
    "redis-server": _from_conda_forge,
}
