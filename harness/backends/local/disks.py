"""Copies the data directories of processes, and says which need a disk image."""

from __future__ import annotations

import errno
import os
import re
import tarfile
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path, PurePath
from typing import IO

from faults.kinds.disk import Disk
from faults.kinds.kill import DAMAGES, POWER_LOSSES, Kill
from faults.kinds.operator import Operator
from faults.kinds.slow_disk import SlowDisk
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
    if disk_images().ok:
        return None
    reason = f"power loss needs disk images: {disk_images().seen}"
    if os.geteuid() == 0:
        return reason
    return f'{reason}; put `sudo env "PATH=$PATH"` before the command, or try --backend sim'


def disk_support(*, spared: bool = False) -> Support:
    """Return the faults of disks that depend on this machine, each with the reason against it.

    A power loss needs no disk image if the disk is `spared`.
    """
    return {POWER_LOSS: None if spared else why_no_power_loss(), "slow-disk": why_no_slow_disk()}


def nodes_with_images(plan: Plan) -> list[int]:
    """Return the nodes whose disks can lose power or become full in this run."""
    nodes = set(range(plan.cluster.nodes) if plan.is_open else ())
    needs_image = {"disk-full"} if plan.spares_disks else {POWER_LOSS, "disk-full"}
    for planned in plan.faults:
        if isinstance(planned.fault, Kill | Disk | Operator) and needs_image.intersection(planned.fault.needs()):
            nodes.update(range(plan.cluster.nodes) if planned.leader else planned.fault.nodes)
    return sorted(nodes) if nodes and disk_images().ok else []


def has_faults_of_disks(plan: Plan) -> bool:
    """Return whether the plan has a fault that has its effect only on a disk to which the subject writes."""
    fates = DAMAGES if plan.spares_disks else (*POWER_LOSSES, *DAMAGES)
    faults = [planned.fault for planned in plan.faults]
    harms_files = any(isinstance(fault, Kill) and fault.disk in fates for fault in faults)
    return harms_files or any(isinstance(fault, Disk | SlowDisk) for fault in faults)


def pack(data: Path, archive: IO[bytes], *, volumes: Sequence[Path] = (), layers: Sequence[Path] = ()) -> None:
    """Write the directory `data`, if it exists, as a tar archive.  Zeros are left out, since servers preallocate.

    With `volumes`, write only these directories of `data`.  They may be mounts.  `layers` are written, too.
    """

    paths = {str(path.relative_to(data.parent)): path for path in _paths(data, volumes)}
    for layer in filter(Path.exists, layers):  # such as NODE/layers/tmp/upper
        paths |= {str(PurePath(*layer.parts[-3:], name)): layer / name for name in confined.entries(layer)}

    def add_sparse(entry: tarfile.TarInfo) -> tarfile.TarInfo | None:
        if not entry.isfile():
            return entry
        spans = []
        with tempfile.SpooledTemporaryFile(16 * PIECE_BYTES) as content:
            for offset, piece in _pieces(paths[entry.name]):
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
        for name, path in paths.items():
            tar.add(path, arcname=name, recursive=False, filter=add_sparse)


def _paths(data: Path, volumes: Sequence[Path]) -> Iterator[Path]:
    for volume in volumes:
        yield volume
        yield from (volume / path for path in confined.entries(volume))
    if not volumes and data.exists():
        yield data
        yield from (data / path for path in confined.entries(data.parent, PurePath(data.name)))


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
