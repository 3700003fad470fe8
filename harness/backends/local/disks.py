"""Copies the data directories of processes, makes their writes fail, and says which need a disk image."""

from __future__ import annotations

import errno
import os
import re
import resource
import subprocess
import tarfile
import tempfile
from collections.abc import Iterable, Iterator
from contextlib import suppress
from pathlib import Path, PurePath
from typing import IO

import psutil

from faults.kinds.disk import Disk
from faults.kinds.kill import Kill
from harness.backends.local.disk_image import disk_images
from harness.backends.local.slow_syncs import why_no_slow_disk
from harness.backends.real.disk_copy import DATA_BYTES_MAX
from harness.backends.support import Support
from harness.plan.plan import Plan
from harness.support import confined
from harness.support.errors import HostError

POWER_LOSS = "kill-lose-unsynced"
PIECE_BYTES = 1 << 16
DISK_ERROR = re.compile(rb"no space left on device|disk is full|file too large|\b(?:ENOSPC|EFBIG)\b", re.IGNORECASE)


def why_no_power_loss() -> str | None:
    return None if disk_images().ok else f"power loss needs disk images: {disk_images().seen}"


def disk_support() -> Support:
    """Return the faults of disks that depend on this machine, each with the reason against it."""
    return {POWER_LOSS: why_no_power_loss(), "slow-disk": why_no_slow_disk()}


def nodes_with_images(plan: Plan) -> list[int]:
    """Return the nodes whose disks can lose power or become full in this run."""
    nodes = set(range(plan.cluster.nodes) if plan.is_open else ())
    for planned in plan.faults:
        if isinstance(planned.fault, Kill | Disk) and {POWER_LOSS, "disk-full"}.intersection(planned.fault.needs()):
            nodes.update(range(plan.cluster.nodes) if planned.leader else planned.fault.nodes)
    return sorted(nodes) if nodes and disk_images().ok else []


def pack(data: Path, archive: IO[bytes]) -> None:
    """Write the directory `data`, if it exists, as a tar archive.  Zeros are left out, since servers preallocate."""

    def add_sparse(entry: tarfile.TarInfo) -> tarfile.TarInfo | None:
        if not entry.isfile():
            return entry
        spans = []
        with tempfile.SpooledTemporaryFile(16 * PIECE_BYTES) as content:
            for offset, piece in _pieces(data.parent / entry.name):
                spans.append(f"{offset},{content.write(piece)}")
                if archive.tell() + content.tell() > DATA_BYTES_MAX:
                    raise OSError(f"it is more than {DATA_BYTES_MAX} bytes")
            if content.tell() < entry.size:
                entry.pax_headers = {"GNU.sparse.size": str(entry.size), "GNU.sparse.map": ",".join(spans) or "0,0"}
                entry.size = content.tell()
            content.seek(0)
            tar.addfile(entry, content)
        return None

    with tarfile.open(fileobj=archive, mode="w") as tar:
        if data.exists():
            for path in (PurePath(), *confined.entries(data.parent, PurePath(data.name))):
                tar.add(data / path, arcname=data.name / path, recursive=False, filter=add_sparse)


def _pieces(path: Path) -> Iterator[tuple[int, bytes]]:
    """Yield each aligned piece that is not all zeros, with its offset.  Equal contents give equal pieces."""
    with path.open("rb", buffering=0) as file:
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_RANDOM)  # pages that were read ahead count as data
        offset = 0
        while True:
            try:
                offset = file.seek(offset, os.SEEK_DATA) // PIECE_BYTES * PIECE_BYTES
            except OSError as error:
                if error.errno == errno.ENXIO:
                    return
                raise
            piece = os.pread(file.fileno(), PIECE_BYTES, offset)
            if piece != bytes(len(piece)):
                yield offset, piece
            offset += PIECE_BYTES


def unpack(archive: IO[bytes], home: Path) -> None:
    try:
        with tarfile.open(fileobj=archive) as tar:
            tar.extraction_filter = getattr(tarfile, "tar_filter", None)  # since Python 3.11.4
            tar.extractall(home)  # `pack` made the archive
    except tarfile.TarError as error:
        raise HostError(f"the copy of a disk cannot be unpacked: {error}") from None


def errors_in(log: Path) -> int:
    """Return how many lines of a node's output name an error of the fault `disk`."""
    with suppress(FileNotFoundError), log.open("rb") as lines:
        return sum(bool(DISK_ERROR.search(line)) for line in lines)
    return 0


def limit_files(pids: Iterable[int], *, failing: bool) -> None:
    """Set the processes' limit for the size of files to 0, or back.  This needs no privileges."""
    for pid in pids:
        with suppress(ProcessLookupError, psutil.NoSuchProcess):
            try:
                _, hard = resource.prlimit(pid, resource.RLIMIT_FSIZE)
                resource.prlimit(pid, resource.RLIMIT_FSIZE, (0 if failing else hard, hard))
            except PermissionError:
                _limit_as_owner(psutil.Process(pid), failing=failing)


def _limit_as_owner(process: psutil.Process, *, failing: bool) -> None:
    """A server may run as its own user, and root in a container may set only the limits of root's processes."""
    command = ["prlimit", f"--pid={process.pid}", f"--fsize={0 if failing else 'unlimited'}:"]
    done = subprocess.run(command, user=process.uids().real, group=process.gids().real, capture_output=True, timeout=20)
    if done.returncode and process.is_running():
        raise HostError(done.stderr.decode(errors="replace").strip())
